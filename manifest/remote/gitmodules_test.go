package remote

import (
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/manifest/filetree"
)

func TestRelativeAddressesOfSubmodules(t *testing.T) {
	for base, want := range map[string]string{
		"https://user:token@example.com/org/fleet.git/": "https://example.com/org/blue.git",
		"ssh://git@example.com:2222/org/fleet":          "ssh://git@example.com:2222/org/blue.git",
		"git@example.com:org/fleet.git":                 "git@example.com:org/blue.git",
		"git@example.com:fleet.git":                     "git@example.com:blue.git",
		"/srv/fleet.git":                                "",
	} {
		if got, err := ResolveRelative(base, "../blue.git"); got != want || (err != nil) != (want == "") {
			t.Errorf("from %s: got %q, %v, want %q", base, got, err, want)
		}
	}
}

func FuzzGitmodules(f *testing.F) {
	f.Add("[submodule \"lib\"]\n\tpath = lib\n\turl = ../lib.git\n")
	f.Add("[submodule \"a\"]\npath = ./lib/ ; comment\nurl = \"git@example.com:a.git\"\n[core]\nbare\n")
	f.Fuzz(func(t *testing.T, text string) {
		const token = "token-of-the-parent"
		tree := filetree.Files(map[string][]byte{gitmodulesFile: []byte(text)}, "")
		s := &submodules{resolver: NewResolver(tree, tree, nil, new(Cache)), whole: tree}
		s.parent.URL = "https://" + token + "@example.com/shop.git"
		url, err := s.urlOf(t.Context(), "lib", unknownCommit)
		if _, isMistake := AsError(err); err != nil && !isMistake {
			t.Errorf("the error does not reject the commit: %v", err)
		}
		if strings.Contains(url, token) && !strings.Contains(text, token) {
			t.Errorf("the address %s has the parent's token", url)
		}
	})
}
