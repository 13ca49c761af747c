apiVersion: v1
kind: Namespace
metadata: {name: shop}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: settings, namespace: shop}
data: {LEVEL: "${level}"}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: banner, namespace: shop}
data: {text: "${banner}"}
---
apiVersion: v1
kind: ResourceQuota
metadata: {name: shop, namespace: shop}
spec: {hard: {pods: 50, requests.cpu: 8}}
---
apiVersion: v1
kind: LimitRange
metadata: {name: shop, namespace: shop}
spec: {limits: [{type: Container, defaultRequest: {cpu: 100m}}]}
---
apiVersion: scheduling.k8s.io/v1
kind: PriorityClass
metadata: {name: high}
value: 1000
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: widgets.example.com}
spec:
  group: example.com
  scope: Namespaced
  names: {plural: widgets, kind: Widget}
  versions:
  - name: v1
    served: true
    storage: true
    schema:
      openAPIV3Schema:
        type: object
        properties: {spec: {type: object, properties: {text: {type: string}}}}
---
apiVersion: example.com/v1
kind: Widget
metadata: {name: banner, namespace: shop}
spec: {text: "${banner}"}
---
apiVersion: v1
kind: Service
metadata: {name: mail, namespace: shop}
spec: {ports: [{port: 25}]}
---
apiVersion: v1
kind: Endpoints
metadata: {name: mail, namespace: shop}
subsets: [{addresses: [{ip: "192.0.2.10${banner}"}], ports: [{port: 25}]}]
