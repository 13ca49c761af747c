namespace: shop
resources: [web.yaml]
configMapGenerator:
- {name: greeting, literals: ["GREETING=${greeting}"]}
