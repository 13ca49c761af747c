apiVersion: v1
kind: Secret
metadata: {name: {{ .Release.Name }}}
stringData:
  PASSWORD: hunter2-{{ if .Values.generate }}{{ randAlphaNum 16 }}{{ end }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: {name: {{ .Release.Name }}}
spec:
  secretName: cache-tls
  dnsNames: [{{ .Values.host }}]
  privateKey: {algorithm: ECDSA}
  issuerRef: {name: ca}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: {{ .Release.Name }}}
spec:
  progressDeadlineSeconds: 60
  selector: {matchLabels: {app: cache}}
  template:
    metadata: {labels: {app: cache, chart: {{ .Chart.Version }}}}
    spec:
      containers:
      - name: app
        image: "app:{{ .Values.tag }}"
        args: ["--token={{ .Values.token }}"]
        envFrom: [{secretRef: {name: {{ .Release.Name }}}}]
        readinessProbe: {exec: {command: [check]}, periodSeconds: 20}
        terminationMessagePolicy: FallbackToLogsOnError
        volumeMounts: [{name: tls, mountPath: /tls}]
      volumes: [{name: tls, secret: {secretName: cache-tls}}]
