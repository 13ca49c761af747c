// Package packaging_test installs, upgrades and removes Mainstay for real, under temporary directories.
package packaging_test

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// run runs a program and returns its output.
func run(t *testing.T, name string, args ...string) string {
	t.Helper()
	cmd := exec.Command(name, args...)
	isMakes := func(entry string) bool { return strings.HasPrefix(entry, "MAKE") || strings.HasPrefix(entry, "MFLAGS") }
	cmd.Env = slices.DeleteFunc(os.Environ(), isMakes) // `make test` must not pass its options to the make that we run
	cmd.Env = append(cmd.Env, "DPKG_DEB_COMPRESSOR_TYPE=none")
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s %v: %v\n%s", name, args, err, out)
	}
	return string(out)
}

func read(t *testing.T, path string) string {
	t.Helper()
	content, err := os.ReadFile(path)
	check(t, err)
	return string(content)
}

// files lists the files below a directory, relative to it.
func files(t *testing.T, dir string) (list []string) {
	t.Helper()
	check(t, filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			list = append(list, strings.TrimPrefix(path, dir))
		}
		return err
	}))
	return list
}

func TestInstallUpgradeAndRemove(t *testing.T) {
	// Go caches the test result until a file that this process has read changes. Only subprocesses use these files, so
	// read them here, too.
	for _, file := range append(files(t, "."), "../Makefile", "../docs/installing.md") {
		read(t, file)
	}
	root := t.TempDir()
	lines := strings.Fields(run(t, "make", "-s", "-C", "..", "install", "deb", "BIN="+t.TempDir(), "DESTDIR="+root))
	t.Run("by make", func(t *testing.T) { installed(t, root) })
	t.Run("as a Debian package", func(t *testing.T) { debianPackage(t, lines[len(lines)-1]) })
}

// installed checks what `make install` has installed below root, and that `make uninstall` removes exactly that.
func installed(t *testing.T, root string) {
	want := []string{
		"/usr/local/bin/mainstay",
		"/usr/local/lib/systemd/system/mainstay-agent.service",
		"/usr/local/lib/systemd/system/mainstay-server.service",
		"/usr/local/lib/systemd/system/mainstay-up.service",
		"/usr/local/share/bash-completion/completions/mainstay",
		"/usr/local/share/fish/vendor_completions.d/mainstay.fish",
		"/usr/local/share/man/man1/mainstay.1",
		"/usr/local/share/zsh/site-functions/_mainstay",
	}
	if diff := cmp.Diff(want, files(t, root)); diff != "" {
		t.Fatalf("installed (-want +got):\n%s", diff)
	}
	for file, part := range map[string]string{
		want[1]: "\nExecStart=/usr/local/bin/mainstay agent --config /etc/mainstay/agent.yaml\n",
		want[4]: "__start_mainstay",
		want[6]: "\n.SS mainstay token create\n",
	} {
		if !strings.Contains(read(t, root+file), part) {
			t.Errorf("%s lacks %q", file, part)
		}
	}
	own := root + "/usr/local/bin/another"
	check(t, os.WriteFile(own, nil, 0o755))
	run(t, "make", "-C", "..", "uninstall", "DESTDIR="+root)
	if diff := cmp.Diff([]string{"/usr/local/bin/another"}, files(t, root)); diff != "" {
		t.Errorf("left (-want +got):\n%s", diff)
	}
}

// debianPackage installs, upgrades, removes and purges the package in a minimal root directory. A fake systemctl there
// records its arguments, and fails as if a unit were masked.
func debianPackage(t *testing.T, first string) {
	root := t.TempDir()
	for _, dir := range []string{"bin", "run/systemd/system", "var/lib/dpkg/info", "var/lib/dpkg/updates"} {
		check(t, os.MkdirAll(filepath.Join(root, dir), 0o755))
	}
	check(t, os.WriteFile(root+"/var/lib/dpkg/status", nil, 0o644))
	busybox, err := exec.LookPath("busybox")
	check(t, err)
	run(t, "cp", busybox, root+"/bin/busybox")
	for _, applet := range []string{"sh", "rm"} {
		check(t, os.Symlink("busybox", root+"/bin/"+applet))
	}
	const systemctl = "#!/bin/sh\necho \"$@\" >>/asked\ntest \"$1\" = daemon-reload\n"
	check(t, os.WriteFile(root+"/bin/systemctl", []byte(systemctl), 0o755))
	dpkg := func(args ...string) (said, asked string) {
		t.Helper()
		check(t, os.WriteFile(root+"/asked", nil, 0o644))
		said = run(t, "dpkg", append([]string{"--root=" + root, "--force-depends"}, args...)...)
		return said, read(t, root+"/asked")
	}
	const units = " mainstay-up.service mainstay-server.service mainstay-agent.service\n"

	if _, asked := dpkg("--install", first); asked != "daemon-reload\n" {
		t.Errorf("installing it runs systemctl %q, but without configuration no service may start", asked)
	}
	const volume = "var/lib/mainstay/node/pods/1/volumes/data"
	const clones = "var/lib/mainstay/git"
	for _, path := range []string{"etc/mainstay/up.yaml", clones + "/HEAD", clones + "-pulls/HEAD", volume} {
		check(t, os.MkdirAll(filepath.Dir(filepath.Join(root, path)), 0o755))
		check(t, os.WriteFile(filepath.Join(root, path), []byte("mine"), 0o600))
	}
	if _, asked := dpkg("--install", newer(t, first)); asked != "daemon-reload\ntry-restart"+units {
		t.Errorf("upgrading it runs systemctl %q", asked)
	}
	if _, asked := dpkg("--remove", "mainstay"); asked != "disable --now"+units+"daemon-reload\n" {
		t.Errorf("removing it runs systemctl %q", asked)
	}
	if read(t, root+"/etc/mainstay/up.yaml") != "mine" {
		t.Error("removing it changes the configuration")
	}
	said, _ := dpkg("--purge", "mainstay")
	if !strings.Contains(said, "Kept: /var/lib/mainstay, with volumes of Pods") {
		t.Errorf("purging it does not say what is kept:\n%s", said)
	}
	var left []string
	for _, dir := range []string{"etc", "usr", "var/lib/mainstay"} {
		if _, err := os.Stat(filepath.Join(root, dir)); err == nil {
			left = append(left, files(t, filepath.Join(root, dir))...)
		}
	}
	if diff := cmp.Diff([]string{"/node/pods/1/volumes/data"}, left); diff != "" {
		t.Errorf("left after purging (-want +got):\n%s", diff)
	}
}

// newer returns a copy of a package with a higher version.
func newer(t *testing.T, of string) string {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "next")
	run(t, "dpkg-deb", "--raw-extract", of, dir)
	control := read(t, dir+"/DEBIAN/control")
	control = strings.Replace(control, "\nVersion: ", "\nVersion: 9", 1)
	check(t, os.WriteFile(dir+"/DEBIAN/control", []byte(control), 0o644))
	run(t, "dpkg-deb", "--root-owner-group", "--build", dir, dir+".deb")
	return dir + ".deb"
}
