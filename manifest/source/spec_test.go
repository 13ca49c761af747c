package source_test

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

type testSpec struct {
	Path   string            `json:"path"`
	Prune  *bool             `json:"prune"`
	Labels map[string]string `json:"labels"`
	Values *yamltree.Value   `json:"values"`
	Steps  []struct {
		Retries int `json:"retries"`
	} `json:"steps"`
}

func readSpec(text string) (spec testSpec, report *source.Report) {
	o := &source.Object{ID: source.ID{Kind: "App", Namespace: "shop", Name: "web"}}
	o.Value = yamltree.ParseYAML([]byte(text), &yamltree.Problems{})[0]
	o.Locate = func(pos yamltree.Position) source.Place { return source.Place{Path: "a.yaml", Position: pos} }
	report = o.ReadSpec(&spec)
	return spec, report
}

func TestReadSpecFillsStruct(t *testing.T) {
	spec, report := readSpec("spec: {path: a, prune: false, labels: {x: z}, values: [1], steps: [{retries: -1}]}")
	if report.Err() != nil || spec.Path != "a" || *spec.Prune || spec.Labels["x"] != "z" ||
		spec.Values.Type != yamltree.List || spec.Steps[0].Retries != -1 {
		t.Errorf("spec %+v, problems %v", spec, report.Problems)
	}
	report.NoEffect("it is unused", "spec.prune", "spec.missing", "spec.labels", "spec.path")
	if len(report.Notes) != 1 || report.Notes[0].Problem.Field != "spec.labels" {
		t.Errorf("notes %v, want one at the first field that is set", report.Notes)
	}
}

func TestReadSpecReportsEveryMistake(t *testing.T) {
	_, report := readSpec("spec:\n  paht: a\n  hunter2: b\n  prune: 'true'\n  labels: {a.b: 1}\n" +
		"  steps: [{retries: 1.5}]\n")
	var got []string
	for _, p := range report.Problems {
		got = append(got, p.String())
	}
	want := []string{
		`a.yaml:2:3: App shop/web: spec: unknown field "paht" (did you mean "path"?)`,
		"a.yaml:3:3: App shop/web: spec: unknown field: check its spelling and indentation",
		"a.yaml:4:3: App shop/web: spec.prune: must be true or false, not text: remove the quotes",
		"a.yaml:5:12: App shop/web: spec.labels[a.b]: must be text, not a number: quote it",
		"a.yaml:6:12: App shop/web: spec.steps[0].retries: must be a whole number",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}
