apiVersion: helm.toolkit.fluxcd.io/v2
kind: HelmRelease
metadata: {name: cache, namespace: shop}
spec:
  interval: 5m
  chart:
    spec:
      chart: ./charts/cache
      sourceRef: {kind: GitRepository, name: flux-system, namespace: flux-system}
---
apiVersion: kustomize.toolkit.fluxcd.io/v1
kind: Kustomization
metadata: {name: extra, namespace: shop}
spec:
  path: ./extra
  sourceRef: {kind: GitRepository, name: flux-system, namespace: flux-system}
