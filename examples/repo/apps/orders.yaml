apiVersion: apps/v1
kind: Deployment
metadata:
  name: orders
  namespace: shop
  annotations: {mainstay.dev/roll-on-config-change: "true"}
spec:
  replicas: 3
  selector:
    matchLabels: {app: orders}
  template:
    metadata:
      labels: {app: orders}
    spec:
      containers:
      - name: orders
        image: busybox:1.37
        command:
        - sh
        - -c
        - |
          echo "Your orders, in $CURRENCY" >/tmp/index.html
          trap 'exit 0' TERM
          httpd -f -p 8080 -h /tmp & wait
        ports:
        - {name: http, containerPort: 8080}
        envFrom:
        - configMapRef: {name: settings}
        resources:
          requests: {cpu: 20m, memory: 16Mi}
          limits: {memory: 64Mi}
        readinessProbe:
          tcpSocket: {port: http}
          periodSeconds: 2
---
apiVersion: v1
kind: Service
metadata:
  name: orders
  namespace: shop
spec:
  selector: {app: orders}
  ports:
  - {name: http, port: 80, targetPort: http}
