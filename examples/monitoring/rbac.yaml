# What Prometheus needs to discover its targets, and to get the series about every workload, node and host.
apiVersion: v1
kind: Namespace
metadata: {name: monitoring}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: prometheus, namespace: monitoring}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: prometheus}
rules:
  - {verbs: [get], nonResourceURLs: [/metrics]}
  - {verbs: [get], apiGroups: [""], resources: [nodes/metrics, nodes/proxy]}
  - {verbs: [list, watch], apiGroups: [""], resources: [endpoints, nodes, pods, services]}
  - {verbs: [list], apiGroups: [""], resources: [persistentvolumeclaims, replicationcontrollers]}
  - {verbs: [list], apiGroups: [apps], resources: [daemonsets, deployments, replicasets, statefulsets]}
  - {verbs: [list], apiGroups: [autoscaling], resources: [horizontalpodautoscalers]}
  - {verbs: [list], apiGroups: [batch], resources: [cronjobs, jobs]}
  - {verbs: [list], apiGroups: [external-secrets.io], resources: [externalsecrets]}
  - {verbs: [list], apiGroups: [cert-manager.io], resources: [certificates]}
  - {verbs: [list], apiGroups: [gateway.networking.k8s.io], resources: [grpcroutes, httproutes]}
  - verbs: [list]
    apiGroups: [mainstay.dev]
    resources: [builds, clusters, nodepools, revisions, servers, volumebackups, volumetasks]
  - {verbs: [list], apiGroups: [monitoring.coreos.com], resources: [podmonitors, servicemonitors]}
  - {verbs: [list], apiGroups: [networking.k8s.io], resources: [ingresses]}
  - {verbs: [list], apiGroups: [traefik.io], resources: [ingressroutes]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: prometheus}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: prometheus}
subjects: [{kind: ServiceAccount, name: prometheus, namespace: monitoring}]
