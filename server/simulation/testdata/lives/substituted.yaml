# The password reaches the objects in substituted/ by substitution. A life without a key substitutes plain text.
apiVersion: kustomize.toolkit.fluxcd.io/v1
kind: Kustomization
metadata: {name: substituted, namespace: shop}
spec:
  path: ./substituted
  prune: true
  sourceRef: {kind: GitRepository, name: flux-system, namespace: flux-system}
  postBuild: {substituteFrom: [{kind: Secret, name: variables}]}
