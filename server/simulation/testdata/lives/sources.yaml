# The Pod tool gets the password from Vault and, in a life with a key, from a SealedSecret.
apiVersion: v1
kind: Secret
metadata: {name: vault, namespace: shop}
stringData: {token: "${vault.token}"}
---
apiVersion: external-secrets.io/v1
kind: SecretStore
metadata: {name: vault, namespace: shop}
spec:
  provider:
    vault: {server: "http://vault.example.com", path: secret, auth: {tokenSecretRef: {name: vault, key: token}}}
---
apiVersion: external-secrets.io/v1
kind: ExternalSecret
metadata: {name: external, namespace: shop}
spec:
  secretStoreRef: {name: vault}
  data: [{secretKey: EXTERNAL, remoteRef: {key: shop, property: password}}]
