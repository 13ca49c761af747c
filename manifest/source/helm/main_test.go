package helm_test

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"testing"

	"github.com/mainstay-cluster/mainstay/manifest/child"
	"github.com/mainstay-cluster/mainstay/manifest/filetree"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/source/helm"
	"github.com/mainstay-cluster/mainstay/manifest/source/helm/engine"
	"github.com/mainstay-cluster/mainstay/manifest/source/helm/job"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

var charts helm.Source

func TestMain(m *testing.M) {
	child.Serve(map[string]child.Job{job.Name: engine.Serve})
	code := m.Run()
	charts.Close()
	os.Exit(code)
}

const chartFile = "apiVersion: v2\nname: app\nversion: 1.0.0\n"

// fixture is a release of the chart in the directory app. Its values begin in line 1 of values.yaml.
type fixture struct {
	*source.Scope
	helm.Release
	charts *helm.Source
}

func newFixture(files map[string]string, values string) *fixture {
	all := map[string][]byte{"app/Chart.yaml": []byte(chartFile)}
	for name, text := range files {
		all[name] = []byte(text)
	}
	repository := source.NewRepository(filetree.Files(all, ""), new(filetree.DirCache))
	f := &fixture{Scope: &source.Scope{Repository: repository}, charts: &charts}
	f.Release = helm.Release{Name: "db", Namespace: "shop", Chart: helm.Chart{Repository: repository, Path: "app"}}
	f.At = source.Place{Path: "release.yaml", Position: yamltree.Position{Line: 7, Column: 1}}
	locate := func(pos yamltree.Position) source.Place { return source.Place{Path: "values.yaml", Position: pos} }
	for _, v := range yamltree.ParseYAML([]byte(values), new(yamltree.Problems)) {
		f.Values = append(f.Values, helm.Values{Fragment: source.Fragment{Value: v, Locate: locate}})
	}
	return f
}

func withTemplate(template, values string) *fixture {
	return newFixture(map[string]string{"app/templates/a.yaml": template}, values)
}

func (f *fixture) withKey(key string) *fixture {
	f.Derive = func(purpose string, destination ...string) []byte {
		sum := sha256.Sum256(fmt.Appendf(nil, "%q %q %q", key, purpose, destination))
		return sum[:]
	}
	return f
}

type rendered struct {
	source.Output
	documents []source.Document
}

func (f *fixture) try(t testing.TB) (r rendered) {
	t.Helper()
	unit, err := f.charts.Unit(t.Context(), f.Scope, f.Release)
	if problems, ok := errors.AsType[source.Problems](err); ok {
		r.Problems = problems
		return r
	}
	if err == nil {
		err = unit.Read(t.Context())
	}
	var p yamltree.Problems
	if err == nil {
		r.Output, err = unit.Render(t.Context(), &p, func(d source.Document) { r.documents = append(r.documents, d) })
	}
	if err != nil || len(p.List) > 0 {
		t.Fatal(err, p.List)
	}
	return r
}

func (f *fixture) render(t testing.TB) rendered {
	t.Helper()
	r := f.try(t)
	if len(r.Problems) > 0 {
		t.Fatal(r.Problems)
	}
	return r
}

func (r rendered) json() (all []string) {
	for _, d := range r.documents {
		all = append(all, string(d.File.Text))
	}
	return all
}

// field returns a field of the first document that has it.
func (r rendered) field(path string) string {
	for _, d := range r.documents {
		if v, _, ok := d.Value.Lookup(path); ok {
			return v.Text
		}
	}
	return ""
}
