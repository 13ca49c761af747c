apiVersion: v1
kind: Secret
metadata: {name: variables, namespace: shop}
stringData: {TOKEN: "${encrypted}-substituted"}
