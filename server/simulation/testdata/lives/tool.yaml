apiVersion: v1
kind: Pod
metadata: {name: tool, namespace: shop, labels: {app: tool}}
spec:
  containers:
  - name: app
    image: "app:${tool.image}"
    readinessProbe: {exec: {command: [check]}, periodSeconds: 20}
    env: [{name: INLINE, value: "${encrypted}-inline"}]
    envFrom: [{secretRef: {name: external}}, {secretRef: {name: sealed, optional: true}}]
