apiVersion: example.com/v1
kind: Widget
metadata: {name: encrypted, namespace: shop}
spec: {text: "${encrypted}-${password}"}
