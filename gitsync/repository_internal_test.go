package gitsync

import (
	"strings"
	"testing"

	"github.com/go-git/go-git/v5/plumbing"
)

func TestResolveBranch(t *testing.T) {
	hashA, hashB := strings.Repeat("a", 40), strings.Repeat("b", 40)
	refs := map[plumbing.ReferenceName]plumbing.Hash{"refs/tags/v1": plumbing.NewHash(hashB)}
	for _, name := range []string{"main", "f", "e", "d", "c", "b"} {
		refs[branchRef(name)] = plumbing.NewHash(hashA)
	}
	for name, tc := range map[string]struct {
		branch string
		target plumbing.ReferenceName
		want   string // the branch, or the error
	}{
		"HEAD":                  {"", "refs/heads/main", "main"},
		"configured":            {"b", "refs/heads/main", "b"},
		"by its full name":      {"refs/heads/b", "refs/heads/main", "b"},
		"missing":               {"x", "refs/heads/main", "has no branch x; it has b, c, d, e, f and 1 more"},
		"detached":              {"", "", "HEAD names no branch: choose one with --branch; it has b, c"},
		"HEAD without a commit": {"", "refs/heads/x", "points to branch x, which has no commits: choose another"},
	} {
		at, err := resolveBranch(tc.branch, tc.target, refs)
		got := at.branch
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, tc.want) || err == nil && at.hash.String() != hashA {
			t.Errorf("%s: %q, want %q", name, got, tc.want)
		}
	}
	_, err := resolveBranch("", "refs/heads/main", nil)
	if err == nil || !strings.Contains(err.Error(), "has no commits yet") {
		t.Errorf("an empty repository: %v", err)
	}
}
