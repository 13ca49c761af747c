package fetch

import (
	"context"
	"net/url"
	"os"
	"os/exec"
	"strings"

	"github.com/mainstay-cluster/mainstay/manifest/remote"
)

// Clone is the user's clone of a repository. Its login also serves for the other repositories on the same host.
type Clone struct {
	Dir     string
	Remotes func() []string // returns their addresses; nil without a clone
}

// login returns the credentials that Git has for a remote with the scheme, host and port of an address, or nil. A
// commit may have named the address, so Git is asked only about the remote (P11).
func (c Clone) login(ctx context.Context, address *url.URL) secretData {
	if c.Remotes == nil {
		return nil
	}
	for _, own := range c.Remotes() {
		if u := remote.ParseURL(own); u != nil && sameOrigin(u, address) {
			return c.askGit(ctx, own)
		}
	}
	return nil
}

func (c Clone) askGit(ctx context.Context, address string) secretData {
	cmd := exec.CommandContext(ctx, "git", "credential", "fill")
	cmd.Dir = c.Dir
	cmd.Env = append(os.Environ(), "GIT_TERMINAL_PROMPT=0")
	cmd.Stdin = strings.NewReader("url=" + address + "\n\n")
	out, err := cmd.Output()
	if err != nil { // the user is not logged in, or has no Git
		return nil
	}
	login := secretData{}
	for line := range strings.Lines(string(out)) {
		if key, value, _ := strings.Cut(line, "="); key == "username" || key == "password" {
			login[key] = []byte(value)
		}
	}
	return login
}

// useGitLogin gives the clone's credentials to a session that has none. It reports whether there are any.
func (s *session) useGitLogin(ctx context.Context) bool {
	if len(s.secret) > 0 || s.url.Scheme == "ssh" {
		return false
	}
	s.secret = s.clone.login(ctx, s.url)
	return len(s.secret) > 0
}
