apiVersion: v1
kind: Secret
metadata: {name: alerts}
stringData: {url: "http://alerts.example.com/"}
---
${nodes}{apiVersion: v1, kind: Node, metadata: {name: n1}, spec: {${n1}}}
---
${nodes}{apiVersion: v1, kind: Node, metadata: {name: n2}, spec: {${n2}}}
---
${nodes}{apiVersion: v1, kind: Node, metadata: {name: n3}, spec: {${n3}}}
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
      containers: [{name: app, image: "app:1", volumeMounts: [{name: data, mountPath: /data}]}]
  volumeClaimTemplates:
  - metadata: {name: data, annotations: {${db.annotations}}}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 32Mi}}}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: "${files.claim}"}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: files}
spec:
  selector: {matchLabels: {app: files}}
  template:
    metadata: {labels: {app: files}}
    spec:
      containers: [{name: app, image: "app:1", volumeMounts: [{name: data, mountPath: /data}]}]
      volumes: [{name: data, persistentVolumeClaim: {claimName: "${files.claim}"}}]
---
${extra}
