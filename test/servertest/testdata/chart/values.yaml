user: ann
existingSecret: redis
failing: ""
