apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: shop}
spec:
  rules:
  - host: shop.example.com
    http:
      paths:
      - path: /
        pathType: Prefix
        backend:
          service:
            name: "web"
            port: {number: 80}
---
apiVersion: v1
kind: Service
metadata: {name: web}
spec:
  selector: {tier: web}
  ports:
  - name: http
    port: 80
    targetPort: 8080
  - {name: unserved, port: 9100}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: web}
data:
  web.conf: |
    root=/bin
    listen=8080
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: web
  annotations: {mainstay.dev/roll-on-config-change: "true"}
spec:
  selector: {matchLabels: {app: web}}
  template:
    metadata:
      labels: {app: web, tier: "web"}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - name: web
        image: busybox:1
        command: [sh, -c, ". /config/web.conf; exec httpd -f -p $listen -h $root"]
        env:
        - {name: API_URL, value: "http://api:80"}
        volumeMounts:
        - {name: config, mountPath: /config}
      volumes: [{name: config, configMap: {name: web}}]
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: web}
spec:
  podSelector: {matchLabels: {app: web}}
  ingress:
  - from: [{ipBlock: {cidr: 0.0.0.0/0}}]
