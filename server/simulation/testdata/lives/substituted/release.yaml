apiVersion: helm.toolkit.fluxcd.io/v2
kind: HelmRelease
metadata: {name: report, namespace: shop}
spec:
  chart:
    spec:
      chart: ./report
      sourceRef: {kind: GitRepository, name: flux-system, namespace: flux-system}
  values: {substituted: "${dollar}{TOKEN}", generate: ${key}}
  valuesFrom: [{kind: Secret, name: variables, valuesKey: TOKEN, targetPath: referenced}]
