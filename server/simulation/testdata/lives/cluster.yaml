apiVersion: v1
kind: Namespace
metadata: {name: flux-system}
---
apiVersion: v1
kind: Node
metadata: {name: n1}
spec: {${n1}}
---
apiVersion: v1
kind: Node
metadata: {name: n2}
spec: {${n2}}
---
# The group auditors may list everything, but read no logs.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: auditor}
rules:
- {apiGroups: ["*"], resources: ["*"], verbs: [list, watch]}
- {apiGroups: [""], resources: [pods, configmaps, secrets, services, nodes, namespaces], verbs: [get]}
- {apiGroups: [apps, batch, mainstay.dev, external-secrets.io, helm.toolkit.fluxcd.io], resources: ["*"], verbs: [get]}
- {nonResourceURLs: ["*"], verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: auditor}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: auditor}
subjects: [{apiGroup: rbac.authorization.k8s.io, kind: Group, name: auditors}]
---
apiVersion: v1
kind: Secret
metadata: {name: alerts, namespace: default}
stringData: {url: "http://alerts.example.com/hunter2"}
