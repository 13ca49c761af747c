package yamltree

import (
	"os"
	"testing"

	"github.com/google/go-cmp/cmp"
	"sigs.k8s.io/yaml"
)

// TestYAMLAgreesWithKubectl compares ParseYAML with the library that kubectl uses. The document has every feature of
// YAML that both should read in the same way.
func TestYAMLAgreesWithKubectl(t *testing.T) {
	text, err := os.ReadFile("testdata/everything.yaml")
	if err != nil {
		t.Fatal(err)
	}
	var p Problems
	documents := ParseYAML(text, &p)
	if len(p.List) > 0 || len(documents) != 1 {
		t.Fatalf("%d documents, problems %v", len(documents), p.List)
	}
	want, err := yaml.YAMLToJSON(text) // not the strict version, which rejects overridden merge keys
	if err != nil {
		t.Fatal(err)
	}
	var ours, theirs any
	if err := yaml.Unmarshal(documents[0].AppendJSON(nil), &ours); err != nil {
		t.Fatal(err)
	}
	if err := yaml.Unmarshal(want, &theirs); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(theirs, ours); diff != "" {
		t.Errorf("-kubectl +mainstay:\n%s", diff)
	}
}
