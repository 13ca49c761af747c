apiVersion: cert-manager.io/v1
kind: Issuer
metadata: {name: self, namespace: shop}
spec: {selfSigned: {}}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: {name: wiki, namespace: shop}
spec: {secretName: wiki-tls, dnsNames: [wiki.example.com], issuerRef: {name: self}}
---
apiVersion: traefik.io/v1alpha1
kind: Middleware
metadata: {name: hdr, namespace: shop}
spec: {headers: {customResponseHeaders: {X-Via: mw}}}
---
apiVersion: traefik.io/v1alpha1
kind: IngressRoute
metadata: {name: wiki, namespace: shop}
spec:
  entryPoints: [web]
  routes:
  - {kind: Rule, match: "Host(`wiki.example.com`)", middlewares: [{name: hdr}], services: [{name: web, port: 80}]}
