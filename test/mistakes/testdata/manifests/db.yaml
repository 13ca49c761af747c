apiVersion: v1
kind: Service
metadata: {name: db}
spec:
  clusterIP: None
  selector: {app: db}
  ports: [{port: 5432}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  serviceName: db
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - name: db
        image: busybox:1
        command: [sh, -c, "dd if=/dev/zero of=/dev/null bs=64M count=1 && exec httpd -f -p 5432"]
        readinessProbe: {tcpSocket: {port: 5432}, periodSeconds: 1, timeoutSeconds: 30}
        resizePolicy: [{resourceName: memory, restartPolicy: RestartContainer}]
        resources:
          limits: {memory: 256Mi}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: db}
spec:
  podSelector: {matchLabels: {app: db}}
  ingress:
  - from: [{podSelector: {matchLabels: {app: api}}}]
