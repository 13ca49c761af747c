package load

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// widgetsWith returns a definition of Widgets whose spec has the given schema.
func widgetsWith(spec string) string {
	return `apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: widgets.example.com}
spec:
  group: example.com
  scope: Namespaced
  names: {plural: widgets, kind: Widget}
  versions:
  - name: v1
    served: true
    storage: true
    schema: {openAPIV3Schema: {type: object, properties: {spec: ` + spec + "}}}\n"
}

func widgetWith(spec string) string {
	return "apiVersion: example.com/v1\nkind: Widget\nmetadata: {name: a}\nspec: " + spec + "\n"
}

func TestWhatHasNoEffectGetsANote(t *testing.T) {
	files := readArchive(t, "testdata/corpus/400-custom-resources.txtar").files
	set, _, err := new(Loader).Load(t.Context(), Files(files, ""))
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, note := range set.Notes {
		got = append(got, fmt.Sprintf("%s:%d: %s", note.Path, note.Line, note.Message))
	}
	want := []string{
		"gateway.yaml:1: has no effect: " +
			"Mainstay has its own kinds for the group gateway.networking.k8s.io, so you can remove it",
		"hooks.yaml:1: has no effect: no webhook will be asked to check objects",
		"hooks.yaml:8: has no effect: no webhook will be asked to change objects",
		"knative.yaml:1: no conversion webhook will be asked, so only the storage version is served",
		"knative.yaml:11: is deprecated by CustomResourceDefinition services.serving.knative.dev (knative.yaml:1)",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("notes (-want +got):\n%s", diff)
	}
}

func TestACachedObjectFollowsItsDefinition(t *testing.T) {
	var l Loader
	for _, step := range []struct{ schema, want string }{
		{"{type: object, properties: {size: {type: integer, default: 1}}}", `"fields":{"spec":{"size":1}}`},
		{"{type: object, properties: {size: {type: integer, default: 2}}}", `"fields":{"spec":{"size":2}}`},
		{"{type: object, required: [size]}", "a.yaml:4:1: Widget default/a: spec.size: is required"},
		{"{type: object}", `"fields":{"spec":{}}`},
	} {
		files := map[string][]byte{"a.yaml": []byte(widgetWith("{}")), "crd.yaml": []byte(widgetsWith(step.schema))}
		set, problems, err := l.Load(t.Context(), Files(files, ""))
		got := fmt.Sprint(problems, err)
		for _, o := range set.Objects {
			_, _, declared := o.Stored()
			got += string(declared)
		}
		if !strings.Contains(got, step.want) {
			t.Errorf("with %s: %s, want %s", step.schema, got, step.want)
		}
	}
	if got := l.Stats().Reused; got != 3 {
		t.Errorf("the object's file was reused %d times, want 3", got)
	}
}

func TestAPartOfATreeMayLackTheDefinition(t *testing.T) {
	l := Loader{Part: true}
	set, problems, err := l.Load(t.Context(), Files(map[string][]byte{"a.yaml": []byte(widgetWith("{}"))}, ""))
	if err != nil || len(problems) > 0 || !strings.Contains(fmt.Sprint(set.Notes), "is not checked") {
		t.Errorf("error %v, problems %v, notes %v", err, problems, set.Notes)
	}
}

func TestExpensiveSchemasAreRejected(t *testing.T) {
	list := func(n int, item string) string { return "[" + strings.Repeat(item+", ", n) + "]" }
	for name, tc := range map[string]struct{ schema, spec string }{
		"large defaults": {
			"{type: array, items: {type: object, properties: {a: {type: string, default: " +
				strings.Repeat("x", 50_000) + "}}}}",
			list(100, "{}"),
		},
		"defaults in defaults": {
			strings.Repeat("{type: array, default: "+list(9, "{}")+", items: {type: object, properties: {a: ", 8) +
				"{type: string, default: " + strings.Repeat("x", 10_000) + "}" + strings.Repeat("}}}", 8),
			"[]",
		},
		"a large pattern": {`{type: string, pattern: "(a?){1000}b"}`, strings.Repeat("a", 50_000)},
	} {
		files := map[string]string{"crd.yaml": widgetsWith(tc.schema), "a.yaml": widgetWith(tc.spec)}
		_, problems := loadFiles(t, files)
		if len(problems) != 1 || !strings.Contains(problems[0], "takes too much work to check") {
			t.Errorf("%s: problems %q", name, problems)
		}
	}
}
