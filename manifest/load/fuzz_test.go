package load_test

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/loadtest"
	"github.com/mainstay-cluster/mainstay/manifest/source"
)

// FuzzLoad checks for any file that load does not panic, returns the same result twice, gives each problem a place in
// the file, and reads the objects that it accepts as Kubernetes does.
func FuzzLoad(f *testing.F) {
	names, err := filepath.Glob("testdata/corpus/*.txtar")
	if err != nil {
		f.Fatal(err)
	}
	for _, name := range names {
		for file, data := range loadtest.ReadArchive(f, name).Files {
			if source.IsManifest(file) {
				f.Add(filepath.Ext(file) == ".json", data)
			}
		}
	}
	f.Fuzz(func(t *testing.T, isJSON bool, data []byte) {
		name := "app.yaml"
		if isJSON {
			name = "app.json"
		}
		m := load.DecodeFile(name, data)
		lines := 1 + strings.Count(string(data), "\n")
		for _, p := range m.Problems {
			if p.Code == object.CodeInternalError || p.Code == "" || p.Message == "" {
				t.Errorf("%+v", p)
			}
			if p.Line < 1 || p.Line > lines+1 || p.Column < 1 {
				t.Errorf("a problem outside of the %d lines: %+v", lines, p)
			}
		}
		tree := load.Files(map[string][]byte{name: data}, "")
		var l load.Loader
		if first, again := loadtest.Describe(t, &l, tree),
			loadtest.Describe(t, new(load.Loader), tree); first != again {
			t.Errorf("first\n%s\nthen\n%s", first, again)
		}
		if len(m.Problems) > 0 {
			return
		}
		for i := range m.Declarations {
			agree(t, load.Object{Declaration: &m.Declarations[i], Path: name})
		}
	})
}
