apiVersion: mainstay.dev/v1alpha1
kind: Cluster
metadata: {name: lives}
spec:
  takeBackFailures: ${rollback}
  alerts: {receivers: [{name: team, type: json, secretRef: {name: alerts}}]}
