package load

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	apiequality "k8s.io/apimachinery/pkg/api/equality"
	kubejson "sigs.k8s.io/json"
	"sigs.k8s.io/yaml"

	"github.com/mainstay-cluster/mainstay/object/kube"
)

// agree checks that Kubernetes' own strict decoder accepts Declared, and that it gives the same object after defaults.
func agree(t testing.TB, o Object) {
	t.Helper()
	if o.candidate != nil { // it has no Go type to decode into
		return
	}
	want := o.Kind.New()
	strict, err := kubejson.UnmarshalStrict(o.Declared, want)
	if err != nil || len(strict) > 0 {
		t.Errorf("%s:%d: Kubernetes refuses it: %v %v\n%s", o.Path, o.Line, err, strict, o.Declared)
		return
	}
	kube.Default(want)
	if !apiequality.Semantic.DeepEqual(want, o.Object) {
		t.Errorf("%s:%d: -kubernetes +mainstay:\n%s", o.Path, o.Line, cmp.Diff(want, o.Object))
	}
}

// Objects that load accepts mean the same to kubectl and an API server.
func TestCorpusAgreesWithKubernetes(t *testing.T) {
	names, err := filepath.Glob("testdata/corpus/*.txtar")
	if err != nil {
		t.Fatal(err)
	}
	compared := 0
	for _, name := range names {
		a := readArchive(t, name)
		for file, data := range a.files {
			// One file at a time: most of the trees are refused as a whole, but many of their files are good.
			if !IsManifest(file) || strings.HasPrefix(file, ".") {
				continue
			}
			m := parseFile(file, data)
			if len(m.problems) > 0 {
				continue
			}
			for i := range m.declarations {
				agree(t, Object{declaration: &m.declarations[i], Path: file})
				compared++
			}
		}
	}
	if compared < 35 {
		t.Errorf("only %d objects compared", compared)
	}
}

// TestYAMLAgreesWithKubectl compares parseYAML with the library that kubectl uses. The document has every feature of
// YAML that both should read in the same way.
func TestYAMLAgreesWithKubectl(t *testing.T) {
	text, err := os.ReadFile("testdata/everything.yaml")
	if err != nil {
		t.Fatal(err)
	}
	var p problems
	documents := parseYAML(text, &p)
	if len(p.list) > 0 || len(documents) != 1 {
		t.Fatalf("%d documents, problems %v", len(documents), p.list)
	}
	want, err := yaml.YAMLToJSON(text) // not the strict version, which refuses overridden merge keys
	if err != nil {
		t.Fatal(err)
	}
	var ours, theirs any
	if err := yaml.Unmarshal(documents[0].appendJSON(nil), &ours); err != nil {
		t.Fatal(err)
	}
	if err := yaml.Unmarshal(want, &theirs); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(theirs, ours); diff != "" {
		t.Errorf("-kubectl +mainstay:\n%s", diff)
	}
}
