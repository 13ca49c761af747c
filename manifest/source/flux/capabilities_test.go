package flux_test

import (
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/manifest/load"
)

const (
	widgets = `apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: widgets.example.com}
spec:
  group: example.com
  scope: Namespaced
  names: {plural: widgets, kind: Widget}
  versions:
  - {name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}
  - {name: v2, served: false, storage: false, schema: {openAPIV3Schema: {type: object}}}
---
`
	// seesWidgets is a template that prints which versions of widgets it sees.
	seesWidgets = `apiVersion: v1
kind: ConfigMap
metadata: {name: {{ .Release.Name }}}
data:
  sees: {{ .Release.Name }}{{ range list "v1" "v1/Widget" "v2" }}
    {{- if $.Capabilities.APIVersions.Has (print "example.com/" .) }} {{ . }}{{ end }}{{ end }}
`
	definesIfMissing = `{{ if not (.Capabilities.APIVersions.Has "example.com/v1") }}` + "\n" + widgets + "{{ end }}"
)

// withWidgetCharts returns a repository with the charts web and operator. The operator defines widgets.
func withWidgetCharts(more files) files {
	more["charts/web/Chart.yaml"] = "{apiVersion: v2, name: web, version: 1.0.0}"
	more["charts/web/templates/a.yaml"] = seesWidgets
	more["charts/operator/Chart.yaml"] = "{apiVersion: v2, name: operator, version: 1.0.0}"
	more["charts/operator/templates/a.yaml"] = definesIfMissing
	return more
}

func releaseOf(name, chart string) string {
	return helmRelease(name, "chart: {spec: {chart: charts/"+chart+"}}")
}

func TestChartsSeeTheDefinitionsOfTheCommit(t *testing.T) {
	const sees, blind = `"sees":"web v1 v1/Widget"`, `"sees":"web"`
	const skip = "{apiVersion: mainstay.dev/v1alpha1, kind: Cluster, metadata: {name: c}, " +
		"spec: {skip: [{kind: CustomResourceDefinition}]}}"
	web, operator := releaseOf("web", "web"), releaseOf("operator", "operator")
	in := func(text string) files { return withWidgetCharts(files{"cluster/all.yaml": text}) }
	run(t, map[string]scenario{
		"none":          {files: in(web), want: []string{blind}},
		"plain file":    {files: in(web + widgets), want: []string{sees}},
		"another chart": {files: in(web + operator), want: []string{sees, "CustomResourceDefinition"}},
		"two charts that define it if it is missing": {
			files: in(web + operator + releaseOf("second", "operator")),
			want:  []string{sees, "CustomResourceDefinition"},
		},
		"a file and such a chart": {
			files: in(web + operator + widgets),
			want:  []string{sees, "!CustomResourceDefinition"},
		},
		"application": {
			files: withWidgetCharts(files{
				"cluster/all.yaml":   web + kustomization("definitions", "path: definitions"),
				"definitions/a.yaml": widgets,
			}),
			want: []string{sees},
		},
		"built in": {
			files: files{
				"cluster/all.yaml":            web + kustomization("definitions", "path: definitions"),
				"definitions/a.yaml":          strings.ReplaceAll(widgets, "example.com", "metallb.io"),
				"charts/web/Chart.yaml":       "{apiVersion: v2, name: web, version: 1.0.0}",
				"charts/web/templates/a.yaml": strings.ReplaceAll(seesWidgets, "example.com", "metallb.io"),
			},
			want: []string{blind},
		},
		"skipped": {
			files: withWidgetCharts(files{"cluster/all.yaml": web + widgets, "cluster/mainstay.yaml": skip}),
			want:  []string{blind},
		},
	})
}

func TestChartOfKustomizationSeesDefinitions(t *testing.T) {
	tree := withWidgetCharts(files{
		"cluster/all.yaml": releaseOf("operator", "operator"),
		"cluster/web/kustomization.yaml": "helmGlobals: {chartHome: ../../charts}\n" +
			"helmCharts: [{name: web, releaseName: web}]\n",
	})
	if got := decryptedData(t, &load.Loader{}, tree)["sees"]; got != "web v1 v1/Widget" {
		t.Errorf("the chart sees %q", got)
	}
}

func TestUnchangedReleasesAreNotRenderedAgain(t *testing.T) {
	var l load.Loader
	tree := withWidgetCharts(files{"cluster/all.yaml": releaseOf("web", "web") + releaseOf("operator", "operator")})
	decryptedData(t, &l, tree)
	before := l.Stats().Parsed
	tree["cluster/other.yaml"] = configMap("other", "")
	decryptedData(t, &l, tree)
	if parsed := l.Stats().Parsed - before; parsed != 1 {
		t.Errorf("%d files and releases were decoded, want only the new file", parsed)
	}
}
