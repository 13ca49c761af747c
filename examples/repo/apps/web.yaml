apiVersion: apps/v1
kind: Deployment
metadata:
  name: web
  namespace: shop
spec:
  replicas: 3
  selector:
    matchLabels: {app: web}
  strategy:
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  template:
    metadata:
      labels: {app: web}
    spec:
      containers:
      - name: web
        image: busybox:1.37
        command:
        - sh
        - -c
        - |
          echo "$GREETING from $HOSTNAME" >/tmp/index.html
          trap 'exit 0' TERM
          httpd -f -p 8080 -h /tmp & wait
        ports:
        - {name: http, containerPort: 8080}
        env:
        - {name: GREETING, value: Hello}
        resources:
          requests: {cpu: 20m, memory: 16Mi}
          limits: {memory: 64Mi}
        readinessProbe:
          httpGet: {path: /, port: http}
          periodSeconds: 2
---
apiVersion: v1
kind: Service
metadata:
  name: web
  namespace: shop
spec:
  type: NodePort
  selector: {app: web}
  ports:
  - {name: http, port: 80, targetPort: http, nodePort: 30080}
