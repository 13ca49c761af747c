package kustomize_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/loadtest"
)

// A few small files can describe more than any server could hold.
func TestKustomizationsThatMultiplyAreRejected(t *testing.T) {
	double := "resources: [a.yaml]\nreplacements:\n"
	for range 40 {
		double += "- source: {kind: ConfigMap, name: a, fieldPath: data.a}\n" +
			"  targets: [{select: {kind: ConfigMap}, fieldPaths: [data.a], options: {delimiter: b, index: 1}}]\n"
	}
	many := ""
	for i := range 2000 {
		many += loadtest.ConfigMap(fmt.Sprintf("a%d", i)) + "---\n"
	}
	long := strings.Repeat("x", 100_000)
	var copying []string
	for i := range 12 { // each doubles the data, to 40 MB in the end
		copying = append(copying, fmt.Sprintf(`{"op":"copy","from":"/data","path":"/data/b%d"}`, i))
	}
	jsonPatch := "patch: '[" + strings.Join(copying, ",") + "]'\n"
	large := "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: a}\ndata: {a: " + long[:10_000] + "}\n"
	for name, files := range map[string]map[string]string{
		"bases of bases": basesOfBases(30),
		"replacements":   {"app/kustomization.yaml": double, "app/a.yaml": loadtest.ConfigMap("a")},
		"a replacement in many objects": {
			"app/kustomization.yaml": "resources: [a.yaml]\ntransformers: [r.yaml]\n",
			"app/a.yaml":             many,
			"app/r.yaml": "apiVersion: builtin\nkind: ReplacementTransformer\nmetadata: {name: r}\nreplacements:\n" +
				"- sourceValue: " + long + "\n  targets: [{select: {kind: ConfigMap}, fieldPaths: [data.a]}]\n",
		},
		"a JSON patch that copies": {
			"app/kustomization.yaml": "resources: [a.yaml]\npatches:\n- target: {kind: ConfigMap}\n  " + jsonPatch,
			"app/a.yaml":             large,
		},
		"a plugin that copies": {
			"app/kustomization.yaml": "resources: [a.yaml]\ntransformers: [p.yaml]\n",
			"app/a.yaml":             large,
			"app/p.yaml": "apiVersion: builtin\nkind: PatchTransformer\nmetadata: {name: p}\n" +
				"target: {kind: ConfigMap}\n" + jsonPatch,
		},
		"a plugin that writes into many objects": {
			"app/kustomization.yaml": "resources: [a.yaml]\ntransformers: [p.yaml]\n",
			"app/a.yaml":             many,
			"app/p.yaml": "apiVersion: builtin\nkind: AnnotationsTransformer\nmetadata: {name: p}\n" +
				"annotations: {a: " + long + long + "}\nfieldSpecs: [{path: metadata/annotations, create: true}]\n",
		},
		"annotations": {
			"app/kustomization.yaml": "resources: [a.yaml]\ncommonAnnotations: {a: " + long + "}\n",
			"app/a.yaml":             many,
		},
		"variables": {
			"app/kustomization.yaml": "resources: [a.yaml, b.yaml]\nvars:\n- name: A\n" +
				"  objref: {apiVersion: v1, kind: ConfigMap, name: b}\n  fieldref: {fieldpath: data.b}\n",
			"app/a.yaml": strings.ReplaceAll(loadtest.ConfigMap("a"), "a: b", "a: "+strings.Repeat("$(A)", 1000)),
			"app/b.yaml": "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: b}\ndata: {b: " + long + "}\n",
		},
	} {
		if got := loadtest.ProblemsOf(t, files); !strings.Contains(got, "builds more than") {
			t.Errorf("%s: %.300q", name, got)
		}
	}
}

// inOnePart is a field that keeps a kustomization from being built in parts.
const inOnePart = "sortOptions: {order: fifo}\n"

// The kustomize library cannot be interrupted, so a pull request could keep the leader busy for an hour.
func TestBuildThatWouldMissDeadlineDoesNotStart(t *testing.T) {
	many := ""
	for i := range 2000 {
		many += loadtest.ConfigMap(fmt.Sprintf("a%d", i)) + "---\n"
	}
	r := loadtest.NewRepo(t)
	files := map[string]string{"kustomization.yaml": "resources: [a.yaml]\n" + inOnePart, "a.yaml": many}
	tree := r.At(r.Files(files), "")
	synctest.Test(t, func(t *testing.T) { // so that a busy machine does not matter
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, _, err := new(load.Loader).Load(ctx, tree); !errors.Is(err, load.ErrSlow) {
			t.Errorf("err = %v, want %v", err, load.ErrSlow)
		}
	})
}

// basesOfBases returns n levels of kustomizations, each of which uses the level below twice.
func basesOfBases(n int) map[string]string {
	files := map[string]string{"l0/kustomization.yaml": "resources: [a.yaml]\n", "l0/a.yaml": loadtest.ConfigMap("a")}
	for i := range n {
		for _, side := range []string{"a", "b"} {
			files[fmt.Sprintf("l%d%s/kustomization.yaml", i+1, side)] =
				fmt.Sprintf("namePrefix: %s-\nresources: [../l%d]\n", side, i)
		}
		files[fmt.Sprintf("l%d/kustomization.yaml", i+1)] = fmt.Sprintf("resources: [../l%da, ../l%db]\n", i+1, i+1)
	}
	return files
}
