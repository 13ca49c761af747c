apiVersion: v1
kind: ConfigMap
metadata: {name: report}
data:
  substituted: {{ .Values.substituted | quote }}
  referenced: {{ .Values.referenced | b64enc | quote }}
  generated: "{{ if .Values.generate }}hunter2-{{ randAlphaNum 16 }}{{ end }}"
