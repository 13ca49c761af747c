apiVersion: v1
kind: Secret
metadata: {name: redis}
data: {password: ZXhhbXBsZQ==}
---
apiVersion: v1
kind: Service
metadata: {name: redis}
spec: {type: ExternalName, externalName: redis.example.com, ports: [{port: 6380}]}
