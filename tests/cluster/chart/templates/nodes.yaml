# Nodes that print their image's defect, if any, and whether they found data.
{{- define "template" }}
  selector: {matchLabels: {app: {{ .app }}}}
  template:
    metadata: {labels: {app: {{ .app }}}}
    spec:
      terminationGracePeriodSeconds: 2
      containers:
        - name: node
          image: {{ .image }}
          envFrom: [{secretRef: {name: copied}}]
          volumeMounts: [{name: data, mountPath: /data}]
          command:
            - sh
            - -c
            - |
              trap exit TERM
              { read first; read second; } < /usr/local/bin/etcd
              case $second in *TIMEOUT*) version=v2;; *) version=v1;; esac
              [ -e /data/mark ] && data=kept || data=empty
              : > /data/mark
              echo "started $version $data"
              sleep 3600 & wait
{{- end }}
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: {{ .Release.Name }}-node, namespace: {{ .Release.Namespace }}}
spec:
  replicas: {{ .Values.replicas }}
  podManagementPolicy: Parallel
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {storageClassName: {{ .Values.storage }}, accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}
  {{- template "template" dict "app" "node" "image" .Values.image }}
---
{{- if .Capabilities.APIVersions.Has "apps/v1" }}
apiVersion: apps/v1
kind: Deployment
metadata: {name: late}
spec:
  {{- template "template" dict "app" "late" "image" .Values.image }}
      volumes: [{name: data, emptyDir: {}}]
{{- end }}
---
apiVersion: batch/v1
kind: Job
metadata: {name: genesis, annotations: {helm.sh/hook: pre-install}}
spec:
  template:
    spec:
      restartPolicy: Never
      containers: [{name: hook, image: {{ .Values.image }}, command: [sh, -c, "echo {{ .Values.text }}"]}]
