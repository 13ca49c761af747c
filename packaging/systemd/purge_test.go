package systemd

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// purge runs the Debian package's script with all its paths below the host's root, and returns its output.
func purge(t *testing.T, h Host) string {
	t.Helper()
	script, err := os.ReadFile("../debian/postrm")
	if err != nil {
		t.Fatal(err)
	}
	below := strings.NewReplacer("/etc/", "./etc/", "/var/", "./var/", "/run/", "./run/")
	cmd := exec.Command("sh", "-c", below.Replace(string(script)), "postrm", "purge")
	cmd.Dir = h.Root
	output, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, output)
	}
	return string(output)
}

func TestP13PurgeDeletesOnlyWhatInstallCreated(t *testing.T) {
	h := Host{Root: t.TempDir()}
	owned := []string{"/etc/mainstay/mainstay.key", "/etc/mainstay/.token", "/etc/mainstay/up.env"}
	for _, name := range owned {
		if err := writeFile(h.path(name), strings.NewReader("A=1\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, flag := range []string{"repo", "branch"} { // the second installation rewrites the file
		s := Service{Command: "up", Flags: map[string][]string{flag: {"a"}}}
		merged, err := h.mergeSettings(s)
		if err != nil {
			t.Fatal(err)
		}
		if err := h.writeSettings(s, merged); err != nil {
			t.Fatal(err)
		}
	}
	output := purge(t, h)
	for _, name := range owned {
		if !exists(h.path(name)) || !strings.Contains(output, name) {
			t.Errorf("%s is deleted, or not named in:\n%s", name, output)
		}
	}
	if left, _ := filepath.Glob(h.path("/etc/mainstay/*")); len(left) != len(owned) {
		t.Errorf("left: %v", left)
	}
}
