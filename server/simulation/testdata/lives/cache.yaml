apiVersion: helm.toolkit.fluxcd.io/v2
kind: HelmRelease
metadata: {name: cache, namespace: shop}
spec:
  chart:
    spec:
      chart: ./cache
      sourceRef: {kind: GitRepository, name: flux-system, namespace: flux-system}
  values: {tag: "${cache.image}", host: "cache${cache.host}.example.com", generate: ${key}}
  valuesFrom: [{kind: Secret, name: variables, valuesKey: TOKEN, targetPath: token}]
---
apiVersion: cert-manager.io/v1
kind: ClusterIssuer
metadata: {name: self-signed}
spec: {selfSigned: {}}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: {name: ca, namespace: shop}
spec:
  secretName: ca
  isCA: true
  commonName: "CA ${cache.ca}"
  privateKey: {algorithm: ECDSA}
  issuerRef: {kind: ClusterIssuer, name: self-signed}
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata: {name: ca, namespace: shop}
spec: {ca: {secretName: ca}}
