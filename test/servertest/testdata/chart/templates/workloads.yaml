apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: store}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 10Mi}}}
{{ $checksum := include (print .Template.BasePath "/config.yaml") . | sha256sum }}
{{ include "deployment" (dict "name" "checksum" "annotations" (dict "checksum/config" $checksum)) }}
{{ include "deployment" (dict "name" "random" "annotations" (dict "roll" (randAlphaNum 8))) }}
{{ include "deployment" (dict "name" "revision" "annotations" (dict "roll" (toString .Release.Revision))) }}
{{ include "deployment" (dict "name" "time" "annotations" (dict "roll" (toString now))) }}
{{ include "deployment" (dict "name" "version" "annotations" (dict "version" .Chart.Version)) }}
{{ include "deployment" (dict "name" "store" "claim" "store") }}
