{{- define "pod" -}}
containers:
- name: main
  image: "hello:1.0"
  args: {{ toJson .args }}
  envFrom: [{configMapRef: {name: app}}, {secretRef: {name: app}}]
{{- end }}

{{- define "job" }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ first .args }}
  annotations: {helm.sh/hook: {{ quote .hook }}, helm.sh/hook-weight: {{ .weight | default 0 | quote }}}
spec:
  backoffLimit: 0
  template:
    spec:
      restartPolicy: Never
      {{- include "pod" . | nindent 6 }}
{{- end }}

{{- define "deployment" }}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: {{ .name }}}
spec:
  selector: {matchLabels: {app: {{ .name }}}}
  template:
    metadata:
      labels: {app: {{ .name }}}
      annotations: {{ .annotations | default dict | toJson }}
    spec:
      {{- include "pod" (dict "args" (list "serve" .name)) | nindent 6 }}
      {{- if .claim }}
        volumeMounts: [{name: data, mountPath: /data}]
      volumes: [{name: data, persistentVolumeClaim: {claimName: {{ .claim }}}}]
      {{- end }}
{{- end }}
