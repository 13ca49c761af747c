apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: logs
  namespace: shop
  annotations: {mainstay.dev/roll-on-config-change: "true"}
spec:
  selector: {matchLabels: {app: logs}}
  template:
    metadata: {labels: {app: logs}}
    spec:
      containers:
      - name: app
        image: "app:${logs.image}"
        envFrom: [{configMapRef: {name: settings}}]
        readinessProbe: {exec: {command: [check]}, periodSeconds: 20}
        env: [{name: INLINE, value: "${encrypted}-inline"}]
