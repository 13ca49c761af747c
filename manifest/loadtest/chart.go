package loadtest

// PostgresChart returns the files of a chart in Bitnami's manner, below the directory postgresql. It generates a
// password unless its values or an existing Secret have one. Its version is also the tag of its image. Versions after
// the first generate another value first, so a password that is derived from the order of calls would change.
func PostgresChart(version string) map[string]string {
	return map[string]string{
		"postgresql/Chart.yaml": "apiVersion: v2\nname: postgresql\nversion: " + version + "\n",
		"postgresql/values.yaml": "auth: {password: '', length: 16}\nmetrics: false\n" +
			"image: {repository: postgres}\n",
		"postgresql/templates/_helpers.tpl":     postgresHelpers,
		"postgresql/templates/secrets.yaml":     postgresSecret,
		"postgresql/templates/statefulset.yaml": postgresStatefulSet,
		"postgresql/templates/metrics.yaml":     postgresMetrics,
	}
}

const postgresHelpers = `{{- define "password" -}}
{{- $existing := (lookup "v1" "Secret" .context.Release.Namespace .context.Release.Name).data -}}
{{- if $existing }}{{ index $existing .key | quote }}
{{- else }}{{ default (randAlphaNum (int .context.Values.auth.length)) .value | b64enc | quote }}
{{- end }}
{{- end }}
`

const postgresSecret = `apiVersion: v1
kind: Secret
metadata: {name: {{ .Release.Name }}}
data:
  {{- if ne .Chart.Version "15.0.0" }}
  replication-password: {{ include "password" (dict "key" "replication-password" "context" $) }}
  {{- end }}
  password: {{ include "password" (dict "key" "password" "value" .Values.auth.password "context" $) }}
`

const postgresMetrics = `{{- if .Values.metrics }}
apiVersion: v1
kind: ConfigMap
metadata: {name: {{ .Release.Name }}-metrics}
data: {url: "postgres://postgres:{{ .Values.auth.password | urlquery }}@localhost"}
{{- end }}
`

const postgresStatefulSet = `apiVersion: apps/v1
kind: StatefulSet
metadata: {name: {{ .Release.Name }}}
spec:
  selector: {matchLabels: {app: {{ .Release.Name }}}}
  template:
    metadata:
      labels: {app: {{ .Release.Name }}}
      annotations:
        checksum/secret: {{ include (print $.Template.BasePath "/secrets.yaml") . | sha256sum }}
    spec:
      terminationGracePeriodSeconds: 10
      securityContext: {runAsUser: 999, runAsGroup: 999, fsGroup: 999}
      containers:
      - name: postgresql
        image: {{ .Values.image.repository }}:{{ .Chart.Version }}
        command: [sh, -ec]
        args:
        - |
          if [ ! -s $PGDATA/PG_VERSION ]; then
            echo "$PGPASSWORD" >/data/password
            initdb --username=postgres --auth=scram-sha-256 --pwfile=/data/password --no-locale
          fi
          chmod 0700 $PGDATA
          exec postgres -c unix_socket_directories=/tmp
        env:
        - {name: PGDATA, value: /data/postgresql}
        - {name: PGPASSWORD, valueFrom: {secretKeyRef: {name: {{ .Release.Name }}, key: password}}}
        volumeMounts: [{name: data, mountPath: /data}]
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
`
