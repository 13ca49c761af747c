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
		"file mode": {
			files: withChart(helmRelease("web", chart+"values: {mode: 0640}")),
			want:  []string{"'mode':416"},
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

func TestProblemsBetweenObjectsNameTheTemplate(t *testing.T) {
	const pod = "apiVersion: v1\nkind: Pod\nmetadata: {name: p}\nspec:\n  containers:\n  - name: c\n    image: c:1\n"
	with := func(template, spec string) files {
		tree := withChart(helmRelease("web", "chart: {spec: {chart: charts/web}},\n values: {name: missing}"+spec))
		tree["charts/web/templates/a.yaml"] = template
		return tree
	}
	const reference = pod + "    envFrom:\n    - secretRef:\n        name: {{ .Values.name }}\n"
	const postRenderer = ", postRenderers: [{kustomize: {images: [{name: c, newTag: '2'}]}}]"
	want := []string{"cluster/all.yaml:3:", "charts/web/templates/a.yaml)\n"}
	run(t, map[string]scenario{
		"reference":     {with(reference, ""), 1, want},
		"post-renderer": {with(reference, postRenderer), 1, want},
		"admission":     {with(pod+"  priorityClassName: {{ .Values.name }}\n", ""), 1, want},
		"custom resource": {
			with(widgets+"apiVersion: example.com/v1\nkind: Widget\nmetadata: {name: w}\nname: {{ .Values.name }}", ""),
			1, want,
		},
		"at the template": {with(pod+"  priorityClassName: other\n", ""), 1, []string{"templates/a.yaml:8:", "!(in "}},
	})
}

func TestNamespaceOfPodTemplateHasNoEffect(t *testing.T) {
	tree := withChart(helmRelease("web", "chart: {spec: {chart: charts/web}}"))
	tree["charts/web/templates/a.yaml"] = manifest("batch/v1", "Job", "j", `spec: {template: {
		metadata: {namespace: other}, spec: {restartPolicy: Never, containers: [{name: c, image: 'c:1'}]}}}`)
	want := []string{"spec.template.metadata.namespace: has no effect", "default/j {", `!"other"`}
	run(t, map[string]scenario{"Job": {files: tree, want: want}})
}

func TestChartRef(t *testing.T) {
	generator := func(from string) string {
		return manifest("source.extensions.fluxcd.io/v1beta1", "ArtifactGenerator", "g", `spec: {
			sources: [{alias: own, kind: GitRepository, name: flux-system, namespace: flux-system}],
			artifacts: [{name: web, copy: [{from: "@own/`+from+`", to: "@artifact/"}]}]}`)
	}
	ref := func(kind string) string { return helmRelease("web", "chartRef: {name: web, kind: "+kind+"}") }
	helmChart := fluxSource("HelmChart", "web", "chart: charts/web, valuesFiles: [charts/web/prod.yaml], "+bootstrap)
	artifact, want := ref("ExternalArtifact"), []string{"{'a':'chart'}"}
	run(t, map[string]scenario{
		"HelmChart":                {files: withChart(helmChart + ref("HelmChart")), want: []string{"{'b':'prod'}"}},
		"undeclared":               {withChart(ref("HelmChart")), 1, []string{"HelmChart default/web is not declared"}},
		"artifact":                 {files: withChart(generator("charts/web/**") + artifact), want: want},
		"directory in an artifact": {files: withChart(generator("charts/web") + artifact), want: want},
		"artifact without a chart": {withChart(generator("shared.yaml") + artifact), 1, []string{"has no Chart.yaml"}},
	})
}
