apiVersion: v1
kind: Service
metadata: {name: api}
spec:
  selector: {app: api}
  ports:
  - port: 80
    targetPort: http
---
apiVersion: v1
kind: Secret
metadata: {name: api}
stringData: {password: hunter2}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: api}
spec:
  selector: {matchLabels: {app: api}}
  template:
    metadata: {labels: {app: api}, annotations: {mainstay.dev/uses: db}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - name: api
        image: busybox:1
        command: [httpd, -f, -p, $(LISTEN)]
        ports: [{name: http, containerPort: 9000}]
        env:
        - {name: LISTEN, value: "0.0.0.0:9000"}
        - {name: DB_HOST, value: db}
        - {name: DB_PASSWORD, valueFrom: {secretKeyRef: {name: api, key: password}}}
