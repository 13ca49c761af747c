package gitsync

import (
	"strings"
	"testing"

	"github.com/go-git/go-git/v5/plumbing"
)

// FuzzRefs reads any bytes as the refs of a Git host. A list must be refused if it has lost its end.
func FuzzRefs(f *testing.F) {
	hash := strings.Repeat("a", 40)
	service := pktLine("# service=git-upload-pack\n") + "0000"
	f.Add(service + pktLine(hash+" HEAD\x00symref=HEAD:refs/heads/main\n") + "0000")
	f.Add(pktLine("version 2\n") + pktLine("fetch=shallow filter\n") + pktLine("object-format=sha1\n") + "0000")
	f.Add(pktLine(hash+" HEAD symref-target:refs/heads/main\n") + pktLine(hash+" refs/heads/main\n") + "0000")
	f.Fuzz(func(t *testing.T, response string) {
		refs := &refList{hashes: map[plumbing.ReferenceName]plumbing.Hash{}}
		_ = refs.readAdvertisement(strings.NewReader(response), plumbing.HEAD)
		r := strings.NewReader(response)
		if refs.readLsRefs(r) == nil && refs.readLsRefs(strings.NewReader(response[:len(response)-r.Len()-1])) == nil {
			t.Error("a truncated list is accepted")
		}
		for name := range refs.hashes {
			if !strings.Contains(response, name.String()) {
				t.Errorf("the host has not listed %q", name)
			}
		}
	})
}

// FuzzLocation checks that no accepted repository has a part that ssh would take for an option.
func FuzzLocation(f *testing.F) {
	f.Add("git@git.example.com:ops/shop.git")
	f.Add("ssh://git@git.example.com:2222/~ada/shop")
	f.Add("https://ada:token@git.example.com/ops/shop.git")
	f.Fuzz(func(t *testing.T, repo string) {
		loc, err := parseLocation(repo)
		if err != nil || loc.kind != transportSSH {
			return
		}
		for _, part := range []string{loc.user, loc.host, loc.path} {
			if strings.HasPrefix(part, "-") {
				t.Errorf("the location has the part %q", part)
			}
		}
	})
}
