package loadtest

import (
	"fmt"
	"strings"
)

// LargeChart returns the files of a chart of the size of Bitnami's, below the directory app: 100 kB of values, 150
// helpers in a library chart, and 20 templates. Most of these are disabled. A release generates a password, and has a
// Secret, a Service, a StatefulSet without replicas, and four ConfigMaps.
func LargeChart() map[string]string {
	const helpers, templates, enabledTemplates, helpersPerTemplate = 150, 18, 4, 8
	values := "image: {repository: example.com/app, tag: '1'}\nauth: {password: ''}\n"
	var library strings.Builder
	for i := range helpers {
		comment := strings.Repeat("## "+strings.Repeat("-", 100)+"\n", 5)
		values += comment + fmt.Sprintf(largeValues, i, i < enabledTemplates)
		fmt.Fprintf(&library, largeHelper, i)
	}
	files := map[string]string{
		"app/Chart.yaml": "{apiVersion: v2, name: app, version: 1.0.0, dependencies: [{name: common, version: 1.x}]}",
		"app/README.md":  strings.Repeat("A line of the manual.\n", 7000),

		"app/values.yaml":                values,
		"app/templates/secret.yaml":      largeSecret,
		"app/templates/statefulset.yaml": largeWorkload,

		"app/charts/common/Chart.yaml":             "{apiVersion: v2, name: common, version: 1.0.0, type: library}",
		"app/charts/common/templates/_helpers.tpl": largeLabels + library.String(),
	}
	for i := range templates {
		text := fmt.Sprintf(largeConfigMap, i)
		for j := range helpersPerTemplate {
			text += fmt.Sprintf(largeEntry, i*helpersPerTemplate+j)
		}
		files[fmt.Sprintf("app/templates/part%d.yaml", i)] = text + "{{- end }}\n"
	}
	return files
}

const largeValues = `part%d:
  enabled: %t
  name: '{{ .Release.Name }}'
  override: ''
  labels: {tier: database}
  resources: {requests: {cpu: 100m, memory: 128Mi}}
`

const largeLabels = `{{- define "common.labels" -}}
app.kubernetes.io/name: {{ .Chart.Name }}
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}
`

const largeHelper = `{{- define "common.part%[1]d" -}}
{{- $part := .Values.part%[1]d -}}
{{- if and $part.override (not (contains $part.override .Release.Name)) -}}
  {{- printf "%%s-%%s" .Release.Name $part.override | trunc 63 | trimSuffix "-" -}}
{{- else if typeIs "string" $part.labels -}}
  {{- tpl $part.labels . -}}
{{- else -}}
  {{- $labels := merge (include "common.labels" . | fromYaml) $part.labels -}}
  {{- tpl (dict "name" $part.name "labels" $labels "resources" $part.resources | toYaml) . -}}
{{- end -}}
{{- end }}
`

const largeConfigMap = `{{- if .Values.part%[1]d.enabled }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}-part%[1]d
  labels: {{- include "common.labels" . | nindent 4 }}
data:
`

const largeEntry = `  {{- if .Values.part%[1]d.override }}
  {{- range $name, $value := .Values.part%[1]d.labels }}
  {{ printf "%%s-%%s" $.Values.part%[1]d.override $name | lower }}: {{ default "none" $value | toString | quote }}
  {{- end }}
  {{- else if semverCompare ">=1.23-0" .Capabilities.KubeVersion.Version }}
  part%[1]d.yaml: |
    {{- include "common.part%[1]d" . | nindent 4 }}
  {{- else }}
  {{- fail (printf "part%[1]d of %%s needs a newer Kubernetes than %%s" .Chart.Name .Capabilities.KubeVersion) }}
  {{- end }}
`

const largeSecret = `apiVersion: v1
kind: Secret
metadata: {name: {{ .Release.Name }}}
data:
  password: {{ default (randAlphaNum 16) .Values.auth.password | b64enc | quote }}
`

const largeWorkload = `apiVersion: v1
kind: Service
metadata: {name: {{ .Release.Name }}}
spec:
  selector: {{- include "common.labels" . | nindent 4 }}
  ports: [{port: 5432}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: {{ .Release.Name }}}
spec:
  replicas: 0
  selector:
    matchLabels: {{- include "common.labels" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "common.labels" . | nindent 8 }}
      annotations:
        checksum/config: {{ include (print .Template.BasePath "/part0.yaml") . | sha256sum }}
    spec:
      containers:
      - name: app
        image: {{ .Values.image.repository }}:{{ .Values.image.tag }}
        resources: {{- toYaml .Values.part0.resources | nindent 10 }}
        envFrom: [{secretRef: {name: {{ .Release.Name }}}}]
        env:
        {{- range until 30 }}
        - {name: SETTING_{{ . }}, value: {{ (index $.Values (print "part" .)).enabled | quote }}}
        {{- end }}
`
