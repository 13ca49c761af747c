package kustomize_test

import (
	"path/filepath"
	"testing"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/loadtest"
	"github.com/mainstay-cluster/mainstay/manifest/source/kustomize"
	"github.com/mainstay-cluster/mainstay/manifest/source/kustomize/library"
)

// FuzzKustomization checks for any kustomization that reading it does not panic, and gives each problem a place. It
// builds nothing, so that it cannot make the library fetch anything.
func FuzzKustomization(f *testing.F) {
	names, err := filepath.Glob("testdata/*.txtar")
	if err != nil {
		f.Fatal(err)
	}
	for _, name := range names {
		for _, data := range loadtest.ReadArchive(f, name).Files {
			f.Add(data)
		}
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		library.ReadPlugin(data, "")
		library.ReadReplacements(data)
		for _, p := range kustomize.ParseProblems(data) {
			omitted := p.Code == object.CodeTruncated
			if p.Code == object.CodeInternalError || p.Code == "" || p.Message == "" || p.Line < 1 && !omitted {
				t.Errorf("%+v", p)
			}
		}
	})
}
