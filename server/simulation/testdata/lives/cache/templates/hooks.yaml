{{- range list "post-install" "post-upgrade" }}
---
apiVersion: batch/v1
kind: Job
metadata: {name: {{ . }}, annotations: {helm.sh/hook: {{ . }}}}
spec:
  backoffLimit: 0
  podFailurePolicy: {rules: [{action: Ignore, onPodConditions: [{type: DisruptionTarget}]}]} # a drain may interrupt it
  template:
    metadata: {labels: {app: {{ . }}}}
    spec:
      restartPolicy: Never
      containers: [{name: job, image: "app:1", envFrom: [{secretRef: {name: {{ $.Release.Name }}}}]}]
{{- end }}
