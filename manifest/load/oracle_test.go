package load_test

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	apiequality "k8s.io/apimachinery/pkg/api/equality"
	kubejson "sigs.k8s.io/json"

	"github.com/mainstay-cluster/mainstay/internal/object/kube"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/loadtest"
	"github.com/mainstay-cluster/mainstay/manifest/source"
)

// agree checks that Kubernetes' own strict decoder accepts Declared, and that it gives the same object after defaults.
func agree(t testing.TB, o load.Object) {
	t.Helper()
	if o.IsCandidate() { // it has no Go type to decode into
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
		a := loadtest.ReadArchive(t, name)
		for file, data := range a.Files {
			// One file at a time: most of the trees are rejected as a whole, but many of their files are good.
			if !source.IsManifest(file) || strings.HasPrefix(file, ".") {
				continue
			}
			m := load.DecodeFile(file, data)
			if len(m.Problems) > 0 {
				continue
			}
			for i := range m.Declarations {
				agree(t, load.Object{Declaration: &m.Declarations[i], Path: file})
				compared++
			}
		}
	}
	if compared < 35 {
		t.Errorf("only %d objects compared", compared)
	}
}
