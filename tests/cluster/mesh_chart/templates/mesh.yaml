apiVersion: v1
kind: ConfigMap
metadata: {name: mesh}
data: {{ (.Files.Glob "files/mesh.py").AsConfig | nindent 2 }}
{{- range list 1 2 3 }}
---
apiVersion: v1
kind: Service
metadata: {name: peer-{{ . }}}
spec:
  selector: {statefulset.kubernetes.io/pod-name: mesh-{{ . }}}
  ports: [{name: p2p, port: 7000}]
{{- end }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: mesh}
spec:
  replicas: 3
  ordinals: {start: 1}
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: mesh}}
  template:
    metadata: {labels: {app: mesh}}
    spec:
      terminationGracePeriodSeconds: 2
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: DoNotSchedule
          labelSelector: {matchLabels: {app: mesh}}
      containers:
        - name: node
          image: localhost/seatrial:1
          env: [{name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}]
          command: [python3, /app/mesh.py, $(POD), "mesh-1=peer-1,mesh-2=peer-2,mesh-3=peer-3"]
          readinessProbe: {httpGet: {path: /status, port: 7001}, periodSeconds: 2, timeoutSeconds: 2}
          livenessProbe: {httpGet: {path: /status, port: 7001}, initialDelaySeconds: 10, periodSeconds: 3, timeoutSeconds: 2}
          volumeMounts: [{name: app, mountPath: /app}]
        - name: exporter
          image: localhost/seatrial:1
          command: [python3, -m, http.server, "9100"]
      volumes: [{name: app, configMap: {name: mesh}}]
