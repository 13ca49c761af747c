{{ include "job" (dict "hook" "pre-install" "args" (list "prepare" .Chart.Version)) }}
{{ include "job" (dict "hook" "post-install" "args" (list "seed" .Chart.Version)) }}
{{ include "job" (dict "hook" "post-install,post-upgrade" "weight" 1 "args" (list "users")) }}
{{ include "job" (dict "hook" "post-install,pre-upgrade" "weight" 2 "args" (list "schema")) }}
{{ include "job" (dict "hook" "post-upgrade" "weight" 3 "args" (list "flush")) }}
{{ $event := ternary "upgrade" "install" .Release.IsUpgrade }}
{{ include "job" (dict "hook" "post-install,post-upgrade" "weight" 4 "args" (list "notify" $event)) }}
{{- if .Release.IsUpgrade }}
{{ include "job" (dict "hook" "pre-upgrade" "args" (list "migrate" .Chart.Version)) }}
{{- end }}
