apiVersion: v1
kind: ServiceAccount
metadata: {name: api, namespace: shop}
imagePullSecrets: [{name: registry}]
---
apiVersion: v1
kind: Secret
metadata: {name: registry, namespace: shop}
type: kubernetes.io/dockerconfigjson
stringData:
  .dockerconfigjson: '{"auths": {"registry.example.com": {"username": "api", "password": "hunter2"}}}'
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: api
  namespace: shop
  annotations: {mainstay.dev/roll-on-config-change: "true"}
spec:
  replicas: ${api.replicas}
  progressDeadlineSeconds: 60
  selector: {matchLabels: {app: api}}
  template:
    metadata: {labels: {app: api}, annotations: {mainstay.dev/uses: db}}
    spec:
      serviceAccountName: api
      containers:
      - name: app
        image: "app:${api.image}"
        envFrom: [{configMapRef: {name: settings}}, {secretRef: {name: db}}]
        readinessProbe: {exec: {command: [check]}, periodSeconds: 20}
        terminationMessagePolicy: FallbackToLogsOnError
        resources: {requests: {cpu: 10m}}
---
apiVersion: autoscaling.k8s.io/v1
kind: VerticalPodAutoscaler
metadata: {name: api, namespace: shop}
spec:
  targetRef: {apiVersion: apps/v1, kind: Deployment, name: api}
  updatePolicy: {updateMode: InPlaceOrRecreate}
  resourcePolicy:
    containerPolicies:
    - {containerName: app, controlledResources: [cpu], minAllowed: {cpu: "${api.cpu}0m"}}
