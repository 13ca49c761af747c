apiVersion: batch/v1
kind: CronJob
metadata: {name: backup, namespace: shop, annotations: {${backup.request}}}
spec:
  schedule: "*/${backup.minutes} * * * *"
  concurrencyPolicy: Forbid
  successfulJobsHistoryLimit: 1
  jobTemplate:
    spec:
      backoffLimit: 0
      template:
        metadata: {labels: {app: backup}}
        spec:
          restartPolicy: Never
          containers:
          - name: job
            image: "app:${backup.image}"
            envFrom: [{secretRef: {name: db}}]
            env: [{name: INLINE, value: "${encrypted}-inline"}]
