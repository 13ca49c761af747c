apiVersion: mainstay.dev/v1alpha1
kind: Cluster
metadata: {name: upgraded}
