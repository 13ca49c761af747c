apiVersion: v1
kind: Secret
metadata: {name: db, namespace: shop}
stringData: {PASSWORD: "hunter2-${password}"}
