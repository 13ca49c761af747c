package library

import (
	"strings"
	"testing"
)

// FuzzAddress checks that the address of a file is kept as it is, and that only a repository has a path and a ref.
func FuzzAddress(f *testing.F) {
	f.Add("git::https://git.example.com/ops/base.git//overlays/prod?ref=v1")
	f.Add("git@git.example.com:ops/base/dir?version=v1")
	f.Add("https://example.com/app.yaml")
	f.Fuzz(func(t *testing.T, text string) {
		for _, role := range []Role{Resource, Config} {
			a := parseAddress(text, role)
			if a != nil && (a.URL == "" || a.IsFile && (!strings.HasSuffix(text, a.URL) || a.Path+a.Ref != "")) {
				t.Errorf("the address is %+v", a)
			}
		}
	})
}

// FuzzDocuments checks that each document of a file is one document when it is read alone.
func FuzzDocuments(f *testing.F) {
	f.Add([]byte("kind: A\r\n--- # next\r\nkind: B\nb: &x [1]\nc: *x\n---\n"))
	f.Fuzz(func(t *testing.T, text []byte) {
		pieces, _, _ := splitDocuments(text)
		for _, piece := range pieces {
			if again, _, err := splitDocuments(piece); err == nil && len(again) != 1 {
				t.Errorf("%q has %d documents", piece, len(again))
			}
		}
	})
}
