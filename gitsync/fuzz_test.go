package gitsync

import (
	"strings"
	"testing"
)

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
