{{- $old := lookup "v1" "Secret" .Release.Namespace "app" }}
{{- if and .Release.IsUpgrade (not $old) }}{{ fail "an upgrade needs the password" }}{{ end }}
apiVersion: v1
kind: Secret
metadata: {name: app}
data:
  PASSWORD: {{ if $old }}{{ $old.data.PASSWORD }}{{ else }}{{ randAlphaNum 16 | b64enc }}{{ end }}
