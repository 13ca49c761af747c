package load_test

import (
	"fmt"
	"os"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/limits"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/loadtest"
	"github.com/mainstay-cluster/mainstay/manifest/source/plain"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// multipliers returns a tree for each package below source. Each turns 50 kB into 2 MB.
func multipliers() map[string]map[string]string {
	const (
		copies = 40
		object = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: '%s'}\ndata: {a: '%s'}\n"
		url    = "'https://example.com/r.git'"
		own    = "apiVersion: mainstay.dev/v1alpha1\nkind: Cluster\nmetadata: {name: c}\n" +
			"spec: {repositoryURLs: [" + url + "]}\n"
		argo = "apiVersion: argoproj.io/v1alpha1\nmetadata: {name: a}\n"
		app  = "spec: {source: {repoURL: " + url + ", path: app}, destination: {namespace: default}}"
	)
	large := strings.Repeat("x", 50_000)
	kustomize := map[string]string{
		"base/kustomization.yaml": "resources: [a.yaml]\n",
		"base/a.yaml":             fmt.Sprintf(object, "a", large),
	}
	compose := map[string]string{"shared.env": "A=" + large}
	var elements, substituted string
	for i := range copies {
		name := fmt.Sprint("n", i)
		kustomize[name+"/kustomization.yaml"] = "resources: [../base]\nnamePrefix: " + name
		compose[name+"/compose.yaml"] = "services: {web: {image: web, env_file: ../shared.env}}"
		elements += "{name: " + name + "},"
		substituted += "---\n" + fmt.Sprintf(object, name, "${a}")
	}
	return map[string]map[string]string{
		"plain":     {"a.yaml": aliased("a", large, 15), "b.yaml": aliased("b", large, 15)},
		"kustomize": kustomize,
		"compose":   compose,
		"argo": {
			"mainstay.yaml": own,
			"app/a.yaml":    fmt.Sprintf(object, "a", ""),
			"set.yaml": argo + "kind: ApplicationSet\nspec:\n  generators: [{list: {elements: [" + elements + "]}}]\n" +
				"  template: {metadata: {name: '{{name}}', annotations: {a: " + large + "}}, " + app + "}",
		},
		"helm": {
			"mainstay.yaml":  own,
			"app.yaml":       argo + "kind: Application\n" + app,
			"app/Chart.yaml": "apiVersion: v2\nname: app\nversion: 1.0.0\n",
			"app/templates/a.yaml": fmt.Sprintf("{{ range until %d }}\n---\n"+object+"{{ end }}",
				copies, "n{{ . }}", large),
		},
		"flux": {
			"mainstay.yaml": own,
			"app/a.yaml":    substituted,
			"flux.yaml": "apiVersion: source.toolkit.fluxcd.io/v1\nkind: GitRepository\nmetadata: {name: a}\n" +
				"spec: {url: " + url + "}\n---\n" +
				"apiVersion: kustomize.toolkit.fluxcd.io/v1\nkind: Kustomization\nmetadata: {name: a}\n" +
				"spec: {path: app, prune: true, targetNamespace: default, sourceRef: {kind: GitRepository, name: a}, " +
				"postBuild: {substitute: {a: " + large + "}}}",
		},
	}
}

func TestEverySourceIsChargedToTheBudget(t *testing.T) {
	sources, err := os.ReadDir("../source")
	if err != nil {
		t.Fatal(err)
	}
	for _, dir := range sources {
		if !dir.IsDir() || dir.Name() == "testdata" {
			continue
		}
		t.Run(dir.Name(), func(t *testing.T) {
			files := map[string][]byte{}
			for name, text := range multipliers()[dir.Name()] {
				files[name] = []byte(text)
			}
			if len(files) == 0 {
				t.Fatal("add a tree to multipliers in which this source multiplies its input")
			}
			expectRefusal(t, files, limits.Budget{Bytes: 1 << 20, Time: time.Hour}, "budget of 1 MiB")
		})
	}
}

// aliased returns a ConfigMap in which aliases repeat a value.
func aliased(name, value string, copies int) string {
	text := "---\napiVersion: v1\nkind: ConfigMap\nmetadata: {name: " + name + "}\ndata:\n  a: &a " + value + "\n"
	for i := range copies {
		text += fmt.Sprintf("  a%d: *a\n", i)
	}
	return text
}

func TestAliasesCostTheSameWhenCached(t *testing.T) {
	for name, padding := range map[string]int{"small files": 0, "large files": plain.LargeFile} {
		t.Run(name, func(t *testing.T) {
			l := load.WithBudget(limits.Budget{Bytes: 1 << 20, Time: time.Hour})
			a := aliased("a", strings.Repeat("x", 1000), 100) + "#" + strings.Repeat("x", padding) + "\n"
			b := strings.Replace(a, "name: a", "name: b", 1)
			for i, step := range []struct {
				a, b     string
				problems int
			}{{a, b, 1}, {a, "", 0}, {"", b, 0}, {a, b, 1}, {a + b, "", 1}} {
				tree := load.Files(map[string][]byte{"a.yaml": []byte(step.a), "b.yaml": []byte(step.b)}, "")
				_, problems, err := l.Load(t.Context(), tree)
				if err != nil || len(problems) != step.problems {
					t.Errorf("step %d: got %v, %v; want %d problems", i, problems, err, step.problems)
				}
			}
		})
	}
}

func TestAliasesOfAllDocumentsInAFileAreLimited(t *testing.T) {
	var p yamltree.Problems
	documents := yamltree.ParseYAML([]byte(strings.Repeat(aliased("a", strings.Repeat("x", 10_000), 100), 20)), &p)
	if len(documents) != 8 || len(p.List) != 1 || !p.Opaque {
		t.Errorf("got %d documents and %+v, want 8 and one problem", len(documents), p)
	}
}

func TestAliasesOfAllFilesInAKustomizationAreLimited(t *testing.T) {
	files, resources := map[string][]byte{}, "resources:\n"
	for i := range 10 {
		name := fmt.Sprint(i, ".yaml")
		files[name] = []byte(aliased(name, strings.Repeat("x", 10_000), 100))
		resources += "- " + name + "\n"
	}
	files["kustomization.yaml"] = []byte(resources)
	expectRefusal(t, files, limits.Budget{}, "when their aliases are expanded")
}

func TestFileCountsForEachGeneratorThatReadsIt(t *testing.T) {
	for _, use := range []string{"files: [data]", "files: [key=data]", "envs: [data]"} {
		text := "configMapGenerator:\n"
		for i := range 600 {
			text += fmt.Sprintf("- {name: n%d, %s}\n", i, use)
		}
		data := "A=" + strings.Repeat("x", 60_000)
		files := map[string][]byte{"kustomization.yaml": []byte(text), "data": []byte(data)}
		expectRefusal(t, files, limits.Budget{}, "builds more than")
	}
}

// expectRefusal loads files several times, since a filled cache must not change the verdict.
func expectRefusal(t *testing.T, files map[string][]byte, budget limits.Budget, want string) {
	l := load.WithBudget(budget)
	for range 3 {
		got := loadtest.Describe(t, l, load.Files(files, ""))
		if !strings.Contains(got, want) || strings.Count(got, "\n") != 1 {
			t.Fatalf("got %.500s, want only %q", got, want)
		}
	}
	_, problems, err := l.LoadDecrypted(t.Context(), load.Files(files, ""))
	if err != nil || len(problems) != 1 || !strings.Contains(problems[0].Message, want) {
		t.Errorf("LoadDecrypted: %v, %v", problems, err)
	}
}

func TestDenseDocumentIsRefusedBeforeItIsParsed(t *testing.T) {
	list := "[" + strings.Repeat("1,", 4_000_000) + "1]"
	const header = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: a}\n"
	for name, files := range map[string]map[string]string{
		"YAML":     {"a.yaml": header + "x: " + list},
		"JSON":     {"a.json": `{"x": ` + list + "}"},
		"Compose":  {"shop/compose.yaml": "services: {web: {image: web}}\nx-a: " + list},
		"resource": {"kustomization.yaml": "resources: [a.yaml]", "a.yaml": header + "x: " + list},
		"patch":    {"kustomization.yaml": "patches: [{path: a.yaml}]", "a.yaml": header + "x: " + list},
	} {
		content := map[string][]byte{}
		for path, text := range files {
			content[path] = []byte(text)
		}
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, problems, err := new(load.Loader).Load(t.Context(), load.Files(content, ""))
		runtime.ReadMemStats(&after)
		if err != nil || len(problems) == 0 || problems[0].Code != object.CodeLimitExceeded {
			t.Errorf("%s: problems %.200v, error %v", name, problems, err)
		}
		if allocated := (after.TotalAlloc - before.TotalAlloc) >> 20; allocated > 200 {
			t.Errorf("%s: the load allocated %d MiB", name, allocated)
		}
	}
}
