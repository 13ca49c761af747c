package clitest

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// FileOf writes a temporary file, and returns its path.
func FileOf(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "kubeconfig")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// Shell runs a script with the real Git in the current directory. `put FILE…` writes each file's name into it.
func Shell(t *testing.T, script string) {
	t.Helper()
	const put = `put() { for f; do mkdir -p "$(dirname "./$f")"; echo "$f" >"./$f"; done; }; `
	if out, err := exec.CommandContext(t.Context(), "sh", "-ec", put+script).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", script, err, out)
	}
}

// NewClone changes to a repository with one commit, for a user whose Git has no settings but a name.
func NewClone(t *testing.T) {
	t.Helper()
	t.Setenv("HOME", t.TempDir())
	t.Setenv("XDG_CONFIG_HOME", "")
	t.Setenv("GIT_CONFIG_GLOBAL", "")
	if err := os.Unsetenv("GIT_CONFIG_GLOBAL"); err != nil {
		t.Fatal(err)
	}
	t.Setenv("GIT_CONFIG_NOSYSTEM", "1")
	t.Chdir(t.TempDir())
	Shell(t, `printf '[user]\nname = Ada\nemail = ada@example.org\n' >~/.gitconfig
		git init -q; put a/x.yaml a/b/y.yaml c/z.yaml; git add -A; git commit -qm first`)
}
