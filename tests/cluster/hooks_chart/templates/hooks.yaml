apiVersion: v1
kind: ServiceAccount
metadata:
  name: peer  # also an ordinary object
  annotations: {helm.sh/hook: pre-install, helm.sh/hook-weight: "-2", helm.sh/hook-delete-policy: hook-succeeded}
---
apiVersion: v1
kind: ConfigMap
metadata:
  generateName: unused-
  annotations: {helm.sh/hook: pre-install}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: scripts
  annotations: {helm.sh/hook: "pre-install, Post-Install, pre-delete", helm.sh/hook-weight: "-1"}
data: {template: "{{ `{{ not a template }}` }}"}
{{- range $event := list "pre-install" "post-install" "pre-delete" }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $event }}
  annotations: {helm.sh/hook: {{ $event }}}
spec:
  backoffLimit: 0
  {{- if eq $event $.Values.failing }}
  ttlSecondsAfterFinished: 0
  {{- end }}
  template:
    spec:
      serviceAccountName: peer
      restartPolicy: Never
      containers:
        - name: hook
          image: {{ $.Values.image }}
          envFrom: [{configMapRef: {name: scripts}}]
          command:
            - sh
            - -c
            - echo {{ $event }} ran; {{ if eq $event $.Values.failing }}exit 3{{ else if eq $event $.Values.hanging }}sleep 3600{{ end }}
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: never-created
  annotations: {helm.sh/hook: "test,pre-upgrade"}
{{- if and .Values.stray (lookup "v1" "Namespace" "" .Release.Namespace).metadata.labels }}
{{- if hasKey (lookup "v1" "Namespace" "" .Release.Namespace).metadata.labels "seatrial.dev/deployment" }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: stray
  namespace: {{ .Values.stray }}
  annotations: {helm.sh/hook: pre-install}
{{- end }}
{{- end }}
