# Nine nodes of the built-in network. Every host needs the image. To try it in a kind cluster:
#   python -m runner.devnet.image > image.tar && kind load image-archive image.tar
#   kubectl create namespace seatrial && kubectl create namespace devnet
#   kubectl annotate namespace devnet seatrial.dev/allow=true
#   kubectl -n devnet apply -f scenarios/kubernetes/devnet.yaml
#   seatrial run scenarios/halves.yaml --network scenarios/kubernetes/network.yaml --set network.context=kind-kind
apiVersion: v1
kind: Service
metadata: {name: devnet}
spec:
  clusterIP: None
  publishNotReadyAddresses: true  # nodes find each other by name before they are ready
  selector: {app: devnet}
  ports: [{name: p2p, port: 7000}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: validator}
spec:
  serviceName: devnet
  replicas: 9
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: devnet}}
  template:
    metadata: {labels: {app: devnet}}
    spec:
      terminationGracePeriodSeconds: 2
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: {matchLabels: {app: devnet}}
      containers:
        - name: node
          image: localhost/seatrial:1
          imagePullPolicy: IfNotPresent
          command: [python3, -m, runner.devnet.hosted, "validator-{0..8}.devnet", --layer, "1"]
          ports: [{name: p2p, containerPort: 7000}, {name: status, containerPort: 7001}]
          readinessProbe: {httpGet: {path: /status, port: status}, periodSeconds: 1}
          resources: {requests: {cpu: 20m, memory: 32Mi}}
          volumeMounts: [{name: chain, mountPath: /var/lib/devnet}]
      volumes: [{name: chain, emptyDir: {}}]
