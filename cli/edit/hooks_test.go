package edit

import "testing"

const hookJob = `apiVersion: batch/v1
kind: Job
metadata: {name: migrate, annotations: {helm.sh/hook: pre-upgrade}}
spec: {template: {spec: {restartPolicy: Never, containers: [{name: main, image: migrate}]}}}
`

func TestRestartOfHookUpgradesItsRelease(t *testing.T) {
	restartHook := func(e *Editor) error {
		return e.Restart(t.Context(), []Target{{"Job", "default", "migrate"}}, noon)
	}
	files{
		"chart/Chart.yaml":         "{apiVersion: v2, name: app, version: 1.0.0}",
		"chart/templates/job.yaml": hookJob,
		"release.yaml": `apiVersion: helm.toolkit.fluxcd.io/v2
kind: HelmRelease
metadata:
  name: app«→
  annotations:
    ` + stamp + `»
spec: {chart: {spec: {chart: ./chart, sourceRef: {kind: GitRepository, name: flux-system}}}}
`,
	}.check(t, "", restartHook, "")
}

func TestEditMayRunTheHooksOfItsApplication(t *testing.T) {
	files{
		"app.yaml": `{apiVersion: argoproj.io/v1alpha1, kind: Application, metadata: {name: app},
spec: {project: default, source: {path: app}, destination: {name: in-cluster, namespace: default}}}`,
		"app/job.yaml": hookJob,
		"app/web.yaml": `{apiVersion: apps/v1, kind: Deployment, metadata: {name: web},
spec: {selector: {matchLabels: {a: b}},
  template: {metadata: {labels: {a: b}}, spec: {containers: [{name: main, image: "web:«1→2»"}]}}}}`,
	}.check(t, "", setImage(t, "web", "main", "web:2"), "")
}
