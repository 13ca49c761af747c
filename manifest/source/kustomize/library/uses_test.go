package library

import (
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestReadReturnsAddresses(t *testing.T) {
	const repo = "https://example.com/org/repo"
	for text, want := range map[string]*Address{
		"web.yaml":                           nil,
		repo:                                 {URL: repo},
		repo + "/a/b?ref=v1&timeout=9":       {URL: repo, Path: "a/b", Ref: "v1"},
		repo + "/sub//a/?version=release/1":  {URL: repo + "/sub", Path: "a", Ref: "release/1"},
		"git::" + repo + "/sub.git/a":        {URL: repo + "/sub.git", Path: "a"},
		repo + "/_git/name/a":                {URL: repo + "/_git/name", Path: "a"},
		repo + "//a/b.yaml":                  {URL: repo, Path: "a/b.yaml"},
		"git@example.com:org/repo/a?ref=v1":  {URL: "git@example.com:org/repo", Path: "a", Ref: "v1"},
		"ssh://git@example.com:22/org/repo/": {URL: "ssh://git@example.com:22/org/repo"},
		"github.com/org/repo.github.io/a":    {URL: "https://github.com/org/repo.github.io", Path: "a"},
		repo + "/main/a.yaml?ref=v1":         {URL: repo + "/main/a.yaml?ref=v1", IsFile: true},
		repo + "/releases/download/v1/all":   {URL: repo + "/releases/download/v1/all", IsFile: true},
		"https://example.com/install":        {URL: "https://example.com/install", IsFile: true},
	} {
		_, uses, rejected, err := Read([]byte("resources: ['" + text + "']\n"))
		if err != nil || len(rejected) > 0 || len(uses) != 1 {
			t.Fatalf("%s: uses %v, rejected %v, error %v", text, uses, rejected, err)
		}
		if diff := cmp.Diff(want, uses[0].Address); diff != "" {
			t.Errorf("%s: -want +got:\n%s", text, diff)
		}
	}
}
