package flux_test

import (
	"strings"
	"testing"
)

// withChart returns a repository with a chart that prints its values.
func withChart(cluster string) files {
	return files{
		"cluster/all.yaml":       cluster,
		"charts/web/Chart.yaml":  "{apiVersion: v2, name: web, version: 1.0.0}",
		"charts/web/values.yaml": "a: chart\n",
		"charts/web/prod.yaml":   "b: prod\n",
		"shared.yaml":            "c: shared\n",
		"charts/web/templates/map.yaml": "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: {{ .Release.Name }}}\n" +
			"data: {values: {{ toJson .Values | replace `\"` `'` | quote }}}\n",
	}
}

func TestHelmRelease(t *testing.T) {
	const chart = "chart: {spec: {chart: charts/web}}, "
	run(t, map[string]scenario{
		"alone": {files: withChart(helmRelease("web", chart)), want: []string{"default/web", "{'a':'chart'}"}},
		"target namespace": {
			files: withChart(helmRelease("web", chart+"targetNamespace: shop, install: {createNamespace: true}")),
			want:  []string{"shop/shop-web"},
		},
		"long name": {
			files: withChart(helmRelease(strings.Repeat("a", 54), chart)),
			want:  []string{"default/" + strings.Repeat("a", 40) + "-a3f01b693925 "},
		},
		"order of values": {
			files: withChart(configMap("v", `values.yaml: "{a: one, b: one, c: one}",
				two: "b: two", d: "'4'", e: "5"`) +
				helmRelease("web", chart+`values: {c: inline, d: inline}, valuesFrom: [
					{kind: ConfigMap, name: v}, {kind: ConfigMap, name: v, valuesKey: two},
					{kind: ConfigMap, name: v, valuesKey: d, targetPath: d},
					{kind: ConfigMap, name: v, valuesKey: e, targetPath: e.f},
					{kind: Secret, name: missing, optional: true}]`)),
			want: []string{"{'a':'one','b':'two','c':'inline','d':'4','e':{'f':5}}"},
		},
		"values files": {
			files: withChart(helmRelease("web", `chart: {spec: {chart: ./charts/web,
				sourceRef: {kind: GitRepository, name: undeclared},
				valuesFiles: [charts/web/prod.yaml, shared.yaml]}}`)),
			want: []string{"{'b':'prod','c':'shared'}"},
		},
		"post-renderer": {
			files: withChart(helmRelease("web", chart+`commonMetadata: {annotations: {t: x}},
				postRenderers: [{kustomize: {
				patches: [{target: {kind: ConfigMap}, patch: "- {op: add, path: /data/p, value: q}"}]}}]`)),
			want: []string{`"p":"q"`, `"annotations":{"t":"x"}`},
		},
		"missing key": {
			withChart(configMap("v", "") + helmRelease("web", chart+"valuesFrom: [{kind: ConfigMap, name: v}]")), 1,
			[]string{`has no key "values.yaml"`},
		},
		"no chart": {withChart(helmRelease("web", "interval: 1m")), 1, []string{"is required"}},
	})
}
