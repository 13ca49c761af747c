# The cluster demo moves this counter's volume.
apiVersion: v1
kind: Service
metadata: {name: counter, namespace: shop}
spec:
  type: NodePort
  selector: {app: counter}
  ports: [{port: 80, targetPort: 8080, nodePort: 30081}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: counter, namespace: shop}
spec:
  serviceName: counter
  selector:
    matchLabels: {app: counter}
  template:
    metadata:
      labels: {app: counter}
    spec:
      affinity: # the demo kills n3, and has no backups
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
            - matchExpressions: [{key: kubernetes.io/hostname, operator: NotIn, values: [n3]}]
      containers:
      - name: counter
        image: hello:1.0
        readinessProbe:
          httpGet: {path: /healthz, port: 8080}
          periodSeconds: 1
        volumeMounts: [{name: data, mountPath: /data}]
  volumeClaimTemplates:
  - metadata: {name: data}
    spec:
      accessModes: [ReadWriteOnce]
      resources:
        requests: {storage: 100Mi}
