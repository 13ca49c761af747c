{{- $redis := lookup "v1" "Secret" .Release.Namespace .Values.existingSecret }}
{{- $service := lookup "v1" "Service" .Release.Namespace "redis" }}
apiVersion: v1
kind: ConfigMap
metadata: {name: app}
data:
  USER: {{ .Values.user }}
  FAILING: {{ quote .Values.failing }}
  {{- if and $redis $service }}
  REDIS: "redis://:{{ b64dec $redis.data.password }}@redis:{{ (first $service.spec.ports).port }}"
  {{- end }}
