package load

import (
	"bytes"
	"encoding/json"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"sigs.k8s.io/yaml"

	"github.com/mainstay-cluster/mainstay/gitsync/load/kustomize"
)

var recordKustomize = flag.Bool("record-kustomize", false,
	"record what `kubectl kustomize` prints for testdata/kustomize")

// TestKustomizationsAreBuiltAsByKubectl has a case for each field of a kustomization. Each builds the directory app.
func TestKustomizationsAreBuiltAsByKubectl(t *testing.T) {
	names, err := filepath.Glob("testdata/kustomize/*.txtar")
	if err != nil || len(names) < 16 {
		t.Fatalf("%d cases: %v", len(names), err)
	}
	for _, name := range names {
		t.Run(strings.TrimSuffix(filepath.Base(name), ".txtar"), func(t *testing.T) {
			a := readArchive(t, name)
			if *recordKustomize {
				a.want = kubectl(t, a.files)
				if err := os.WriteFile(name, append(a.text, "-- want --\n"+a.want...), 0o644); err != nil {
					t.Fatal(err)
				}
			}
			var want []any
			for _, document := range strings.Split(a.want, "\n---\n") {
				var object any
				if err := yaml.Unmarshal([]byte(document), &object); err != nil {
					t.Fatal(err)
				}
				want = append(want, object)
			}
			if diff := cmp.Diff(sorted(t, want), sorted(t, buildApp(t, a.files))); diff != "" {
				t.Errorf("-kubectl +here:\n%s", diff)
			}
		})
	}
}

func TestEachFieldOfAKustomizationHasACase(t *testing.T) {
	names, err := filepath.Glob("testdata/kustomize/*.txtar")
	if err != nil {
		t.Fatal(err)
	}
	used := map[string]bool{}
	for _, name := range names {
		for file, text := range readArchive(t, name).files {
			var fields map[string]any
			if kustomize.IsKustomization(file) && yaml.Unmarshal(text, &fields) == nil {
				for field := range fields {
					used[field] = true
				}
			}
		}
	}
	for _, field := range reflect.VisibleFields(reflect.TypeFor[kustomize.Kustomization]()) {
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		if name != "" && !strings.HasPrefix(name, "helm") && !used[name] {
			t.Errorf("no case has %s", name)
		}
	}
}

// kubectl returns what `kubectl kustomize` prints for the directory app.
func kubectl(t *testing.T, files map[string][]byte) string {
	dir := t.TempDir()
	for name, text := range files {
		name = filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, text, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	var stderr bytes.Buffer
	cmd := exec.Command("kubectl", "kustomize", filepath.Join(dir, "app"))
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%v: %s", err, &stderr)
	}
	return string(out)
}

// buildApp returns the objects of the directory app.
func buildApp(t *testing.T, files map[string][]byte) (objects []any) {
	var l Loader
	r := l.repository(Files(files, ""))
	dir, why, err := r.find(t.Context(), "app")
	if err != nil || why != "" {
		t.Fatal(why, err)
	}
	app, err := r.layer(t.Context(), dir)
	if err != nil {
		t.Fatal(err)
	}
	b := r.build(app)
	if err := r.readAll(t.Context(), b); err != nil || len(b.problems) > 0 {
		t.Fatal(b.problems, err)
	}
	built, err := kustomize.Build(kustomize.Task{Files: b.texts, Dir: "app", OwnSchema: b.ownSchema})
	if err != nil {
		t.Fatal(err)
	}
	for _, text := range built {
		var object any
		if err := json.Unmarshal(text, &object); err != nil {
			t.Fatal(err)
		}
		objects = append(objects, object)
	}
	return objects
}

// sorted returns objects as lines of JSON, in an order that does not depend on the input order.
func sorted(t *testing.T, objects []any) (lines []string) {
	for _, object := range objects {
		text, err := json.MarshalIndent(object, "", " ")
		if err != nil {
			t.Fatal(err)
		}
		lines = append(lines, string(text))
	}
	slices.Sort(lines)
	return lines
}
