package server

import (
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/gitsync"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/server/githost"
	"github.com/mainstay-cluster/mainstay/server/join"
	"github.com/mainstay-cluster/mainstay/server/kubeconfig"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/test/servertest"
)

// newHostedRepoFixture returns a fixture whose cluster hosts its own repository. The fixture's local repository acts as
// a user's clone.
func newHostedRepoFixture(t *testing.T, files map[string]string) *fixture {
	t.Helper()
	s := newFixture(t, files)
	s.configure = func(c *Config) { c.Git.Repo = gitsync.OwnRepository }
	return s
}

// gitUser uses the cluster's repository with the real git.
type gitUser struct {
	dir     string // the clone
	address string
	env     []string
}

// gitUser returns a user who works in dir, with a token of the given role.
func (s *fixture) gitUser(t *testing.T, running *server, dir, role string) *gitUser {
	t.Helper()
	s.kubeconfig(t)
	eventually(t, "the server cannot be administered", func() bool {
		_, err := s.admin().Tokens(t.Context())
		return err == nil
	})
	at := url.URL{
		Scheme: "https",
		User:   url.UserPassword("ada", s.token(t, join.TokenRequest{Role: role, For: "Ada"})),
		Host:   running.localAddress,
		Path:   githost.Path,
	}
	return &gitUser{dir: dir, address: at.String(), env: append(os.Environ(),
		"GIT_SSL_CAINFO="+filepath.Join(s.data, kubeconfig.CAFile),
		"GIT_CONFIG_PARAMETERS='"+githost.ClientSetting+"'",
		"GIT_TERMINAL_PROMPT=0", "GIT_CONFIG_GLOBAL=/dev/null",
		"GIT_AUTHOR_NAME=Ada", "GIT_AUTHOR_EMAIL=ada@example.com",
		"GIT_COMMITTER_NAME=Ada", "GIT_COMMITTER_EMAIL=ada@example.com")}
}

// git runs git in the clone, and returns everything that it prints.
func (p *gitUser) git(args ...string) (string, error) {
	for i, arg := range args {
		if arg == "CLUSTER" {
			args[i] = p.address
		}
	}
	cmd := exec.Command("git", args...)
	cmd.Dir, cmd.Env = p.dir, p.env
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// must runs git, which must succeed and print each of says.
func (p *gitUser) must(t *testing.T, args []string, says ...string) string {
	t.Helper()
	out, err := p.git(args...)
	if err != nil {
		t.Fatalf("git %v: %v\n%s", args, err, out)
	}
	for _, text := range says {
		if !strings.Contains(out, text) {
			t.Errorf("git %v does not say %q:\n%s", args, text, out)
		}
	}
	return out
}

// mustFail runs git, which must fail and print each of says.
func (p *gitUser) mustFail(t *testing.T, args []string, says ...string) {
	t.Helper()
	out, err := p.git(args...)
	if err == nil {
		t.Errorf("git %v succeeds:\n%s", args, out)
	}
	for _, text := range says {
		if !strings.Contains(out, text) {
			t.Errorf("git %v does not say %q:\n%s", args, text, out)
		}
	}
}

// write commits a file.
func (p *gitUser) write(t *testing.T, name, content string) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(p.dir, name), []byte(content), 0o644); err != nil {
		t.Fatal(err)
	}
	p.must(t, []string{"add", "-A"})
	p.must(t, []string{"commit", "-q", "-m", "change " + name})
}

// remote returns the references of the cluster's repository.
func (p *gitUser) remote(t *testing.T) string {
	t.Helper()
	return p.must(t, []string{"ls-remote", "CLUSTER"})
}

func words(command string) []string { return strings.Fields(command) }

func TestPushOfInvalidCommitIsRejected(t *testing.T) {
	t.Parallel()
	s := newHostedRepoFixture(t, map[string]string{"web.yaml": strings.Replace(web, "replicas", "replika", 1)})
	running, _ := s.startUp(t)
	ada := s.gitUser(t, running, s.repo, object.RolePush)
	ada.must(t, []string{"clone", "-q", "CLUSTER", t.TempDir()}, "empty repository")
	const problem = `web.yaml:5:3: spec.replika: `
	ada.mustFail(t, words("push CLUSTER main"), "remote: "+problem, "the commit has", "see above")
	if refs := ada.remote(t); refs != "" {
		t.Errorf("the refused push left %s", refs)
	}
	if parts := state.Len[*object.GitPack](running.store.View()); parts > 0 {
		t.Errorf("the refused push left %d parts of packs", parts)
	}
	ada.write(t, "web.yaml", web)
	ada.must(t, words("push -o wait CLUSTER main"), "Declared objects: 1.", "Rollout complete.")
	until(t, running, "3 Pods run", servertest.Converged(3))

	ada.write(t, "web.yaml", strings.Replace(web, "containers", "container", 1))
	ada.mustFail(t, words("push CLUSTER main"), "remote: web.yaml:")
	if !strings.HasPrefix(ada.remote(t), ada.must(t, words("rev-parse HEAD~"))[:40]) {
		t.Error("the branch has moved to the refused commit")
	}
	if n := state.Len[*object.Revision](running.store.View()); n != 1 {
		t.Errorf("there are %d revisions, want none of a refused commit", n)
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
