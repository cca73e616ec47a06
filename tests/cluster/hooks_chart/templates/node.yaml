apiVersion: v1
kind: ServiceAccount
metadata: {name: peer}
---
apiVersion: v1
kind: Secret
metadata: {name: login, annotations: {helm.sh/resource-policy: keep}}
stringData: {password: {{ .Values.password | quote }}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: peers}
rules: [{apiGroups: [""], resources: [pods], verbs: [get, list]}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: peers}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: peers}
subjects: [{kind: ServiceAccount, name: peer, namespace: {{ .Release.Namespace }}}]
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: archive, annotations: {helm.sh/resource-policy: keep}}
spec: {storageClassName: none, accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: peer}
spec:
  selector: {matchLabels: {app: peer}}
  template:
    metadata: {labels: {app: peer}}
    spec:
      serviceAccountName: peer
      terminationGracePeriodSeconds: {{ .Values.graceSeconds }}
      containers:
        - name: peer
          image: {{ .Values.image }}
          # Without a cluster, this lookup fails.
          env: [{name: CHAIN, value: {{ (lookup "v1" "Secret" .Release.Namespace "copied").data.chain | b64dec }}}]
          command: [sh, -c, 'trap exit TERM; echo "chart {{ .Chart.Version }} on $CHAIN"; sleep 3600 & wait']
