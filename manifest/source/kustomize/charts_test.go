package kustomize_test

import (
	"fmt"
	"maps"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/loadtest"
	"github.com/mainstay-cluster/mainstay/manifest/remote"
	"github.com/mainstay-cluster/mainstay/manifest/source/kustomize"
)

// withChart returns some files and the chart app/charts/shop.
func withChart(files map[string]string) map[string]string {
	const dir = "app/charts/shop/"
	maps.Copy(files, map[string]string{
		dir + "Chart.yaml":    "apiVersion: v2\nname: shop\nversion: 1.0.0\n",
		dir + "values.yaml":   "a: chart\nb: chart\nc: chart\n",
		dir + "crds/crd.yaml": loadtest.ConfigMap("from-crds"),
		dir + "templates/a.yaml": `apiVersion: v1
kind: ConfigMap
metadata: {name: {{ .Release.Name }}, namespace: {{ .Release.Namespace }}}
data: {a: {{ .Values.a }}, b: {{ .Values.b }}, c: {{ .Values.c }}}
`,
	})
	return files
}

// buildData builds the directory app, and returns the namespace, name and data of each object.
func buildData(t *testing.T, files map[string]string) (string, result) {
	t.Helper()
	var s kustomize.Source
	defer s.Helm.Close()
	scope := scopeOf(files)
	scope.Cluster.Skip = []object.SkipRule{{URL: "https://example.com/skipped*"}}
	r := build(t, &s, scope, overlayWith(scope, ""))
	var all []string
	for _, doc := range r.documents {
		meta := doc.Value.Get("metadata")
		all = append(all, doc.Namespace+"/"+meta.Get("name").Text+string(doc.Value.Get("data").AppendJSON(nil)))
		if meta.Get("annotations") != nil {
			t.Errorf("metadata = %s, want no annotations", meta.AppendJSON(nil))
		}
	}
	for _, p := range r.Problems {
		all = append(all, p.String())
	}
	return strings.ReplaceAll(strings.Join(all, " "), `"`, ""), r
}

func TestHelmChartsMergeValuesAsKustomizeDoes(t *testing.T) {
	const both = "valuesFile: v.yaml, valuesInline: {a: inline, c: null}"
	for fields, want := range map[string]string{
		"":                                       "/release-name{a:chart,b:chart,c:chart}",
		both + ", releaseName: x, namespace: ns": "ns/x{a:inline,b:file,c:chart}",
		both + ", valuesMerge: merge":            "/release-name{a:file,b:file,c:chart}",
		both + ", valuesMerge: replace":          "/release-name{a:inline,b:chart}",
		both + ", additionalValuesFiles: [w.yaml]":      "/release-name{a:more,b:file,c:chart}",
		"valuesInline: {a: inline}, valuesMerge: merge": "/release-name{a:chart,b:chart,c:chart}",
		"valuesFile: none.yaml": "app/kustomization.yaml:1:39: helmCharts[0].valuesFile: " +
			"there is no such file or directory",
	} {
		got, _ := buildData(t, withChart(map[string]string{
			"app/kustomization.yaml": "helmCharts: [{name: shop, " + fields + "}]\n",
			"app/v.yaml":             "a: file\nb: file\n",
			"app/w.yaml":             "a: more\n",
		}))
		if got != want {
			t.Errorf("%s:\ngot  %s\nwant %s", fields, got, want)
		}
	}
}

func TestChartInABaseGetsTheNamespaceOfEachOverlay(t *testing.T) {
	got, r := buildData(t, withChart(map[string]string{
		"app/kustomization.yaml": "resources: [../east, ../west]\n",
		"east/kustomization.yaml": "resources: [../base]\nnamespace: east\nnamePrefix: e-\n" +
			"patches: [{target: {kind: ConfigMap}, patch: '- {op: replace, path: /data/b, value: patched}'}]\n",
		"west/kustomization.yaml": "resources: [../base]\nnamespace: west\n",
		"base/kustomization.yaml": "helmGlobals: {chartHome: ../app/charts}\n" +
			"helmCharts:\n- name: shop\n  releaseName: x\n  valuesInline: {a: inline}\n",
	}))
	if want := "east/e-x{a:inline,b:patched,c:chart} west/x{a:inline,b:chart,c:chart}"; got != want {
		t.Fatalf("got  %s\nwant %s", got, want)
	}
	r.check(t, map[string]string{
		"e-x data.a": `"inline" base/kustomization.yaml:5:18`,
		"e-x data.b": `"patched" east/kustomization.yaml:4:39`,
	})
	if len(r.Releases) != 2 || r.Releases[1].Namespace != "west" {
		t.Errorf("releases = %v, want one in each namespace", r.Releases)
	}
}

func TestNewPatchDoesNotRenderTheChartAgain(t *testing.T) {
	var s kustomize.Source
	scope := scopeOf(withChart(map[string]string{"app/kustomization.yaml": "helmCharts: [{name: shop}]\n"}))
	first := build(t, &s, scope, overlayWith(scope, ""))
	s.Helm.Close()
	runtime.GC()
	scope.Program = filepath.Join(t.TempDir(), "none") // rendering would fail
	const patch = "patches: [{target: {kind: ConfigMap}, patch: '- {op: add, path: /data/d, value: new}'}]"
	build(t, &s, scope, overlayWith(scope, patch)).check(t, map[string]string{
		"release-name data.d": `"new" owner.yaml:1:35`,
	})
	runtime.KeepAlive(first) // as the loader's cache does
}

func TestRemoteChartIsLoadedWithItsLocalFiles(t *testing.T) {
	files := map[string][]byte{}
	for name, text := range withChart(map[string]string{}) {
		files[strings.TrimPrefix(name, "app/charts/")] = []byte(text)
	}
	ref := remote.Ref{Type: remote.Chart, URL: "https://example.com/charts", Name: "shop", Version: "1.0.0"}
	l := load.Loader{Fetcher: remote.Memory{ref: remote.NewDownload("1.0.0", "", remote.Pack(files))}}
	set, problems, err := l.Load(t.Context(), load.Files(bytesOf(map[string]string{
		"app/kustomization.yaml": "helmCharts:\n- {name: shop, repo: 'https://example.com/charts', version: 1.0.0,\n" +
			"   valuesFile: v.yaml, includeCRDs: true}\n",
		"app/v.yaml": "\nb: file\n",
	}), ""))
	if err != nil || len(problems) > 0 || len(set.Objects) != 2 || len(set.Sources) != 2 {
		t.Fatalf("objects %v from %v, problems %v, error %v", set.Objects, set.Sources, problems, err)
	}
	for field, want := range map[string]string{"data[a]": "app/kustomization.yaml:2", "data[b]": "app/v.yaml:2"} {
		if path, line, _ := set.Objects[1].Position(field); fmt.Sprintf("%s:%d", path, line) != want {
			t.Errorf("%s is at %s:%d, want %s", field, path, line, want)
		}
	}
}

func TestSkippedPartsTakeTheirPatchesWithThem(t *testing.T) {
	got, r := buildData(t, map[string]string{
		"app/kustomization.yaml": `resources: [https://example.com/skipped/all.yaml, own.yaml]
helmCharts: [{name: tool, repo: "https://example.com/skipped"}]
patches:
- patch: "{apiVersion: v1, kind: ConfigMap, metadata: {name: tool}, data: {a: b}}"
- patch: "{apiVersion: v1, kind: ConfigMap, metadata: {name: own}, data: {a: patched}}"
replicas: [{name: tool, count: 2}]
configMapGenerator: [{name: tool, behavior: merge, literals: [a=b]}]
`,
		"app/own.yaml": "{apiVersion: v1, kind: ConfigMap, metadata: {name: own}}",
	})
	if want := "/own{a:patched}"; got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
	var lines []int
	for _, f := range r.Notes {
		lines = append(lines, f.Problem.Line)
	}
	if want := []int{1, 2, 4, 6, 7}; !slices.Equal(lines, want) {
		t.Errorf("notes on the lines %v, want %v", lines, want)
	}
}
