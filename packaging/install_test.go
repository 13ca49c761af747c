//go:build integration

// Package packaging_test installs, upgrades and removes Mainstay for real, under temporary directories.
package packaging_test

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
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
	cmd.Env = slices.DeleteFunc(os.Environ(), func(entry string) bool { // the outer make's options must not apply
		return strings.HasPrefix(entry, "MAKE") || strings.HasPrefix(entry, "MFLAGS")
	})
	cmd.Env = append(cmd.Env, "DPKG_DEB_COMPRESSOR_TYPE=none") // for newer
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
	for _, file := range append(files(t, "."), "../Makefile", "../docs/getting-started/installing.md") {
		read(t, file)
	}
	root := t.TempDir()
	bin := t.TempDir()
	lines := strings.Fields(run(t, "make", "-s", "-C", "..", "install", "deb", "BIN="+bin, "DESTDIR="+root))
	deb := lines[len(lines)-1]
	t.Run("sample flag files", func(t *testing.T) { sampleFlagsExist(t, bin+"/mainstay") })
	t.Run("by make", func(t *testing.T) { installed(t, root) })
	t.Run("as a Debian package", func(t *testing.T) { debianPackage(t, deb) })
	t.Run("as an RPM package", func(t *testing.T) { rpmPackage(t, pack(t, "rpm", bin)) })
	t.Run("two builds are identical", func(t *testing.T) {
		if read(t, deb) != read(t, pack(t, "deb", bin)) {
			t.Error("the second Debian package differs from the first")
		}
	})
}

// pack builds a package of the binary in bin, and returns its path.
func pack(t *testing.T, format, bin string) string {
	t.Helper()
	lines := strings.Fields(run(t, "env", "BIN="+bin, "CGO_ENABLED=0", "GOFLAGS=-trimpath -gcflags=all=-dwarf=false",
		"./package.sh", format, runtime.GOARCH, bin+"/mainstay", t.TempDir()))
	return lines[len(lines)-1]
}

// sampleFlagsExist checks that each flag of the sample files, also in a comment, is listed in the command's help.
func sampleFlagsExist(t *testing.T, binary string) {
	for _, command := range []string{"up", "server", "agent"} {
		help := run(t, binary, command, "--help", "--verbose")
		sample := read(t, "examples/"+command+".yaml")
		flags := regexp.MustCompile(`(?m)^#?([a-z-]+): `).FindAllStringSubmatch(sample, -1)
		if len(flags) == 0 {
			t.Errorf("%s.yaml has no flags", command)
		}
		for _, flag := range flags {
			if !strings.Contains(help, " --"+flag[1]+" ") {
				t.Errorf("mainstay %s has no flag --%s", command, flag[1])
			}
		}
	}
}

// rpmPackage checks the files of the package. It must own no directory of the system, or rpm refuses to install it.
func rpmPackage(t *testing.T, path string) {
	owned := strings.Fields(run(t, "rpm", "--dbpath", t.TempDir(), "--query", "--list", "--package", path))
	for file, want := range map[string]bool{
		"/usr/bin/mainstay":                            true,
		"/usr/lib/systemd/system/mainstay-up.service":  true,
		"/usr/share/doc/mainstay/THIRD-PARTY-LICENSES": true,
		"/usr/bin": false,
		"/usr/lib": false,
	} {
		if got := slices.Contains(owned, file); got != want {
			t.Errorf("owns %s: %t, want %t", file, got, want)
		}
	}
}

// installed checks what `make install` has installed below root, and that `make uninstall` removes exactly that.
func installed(t *testing.T, root string) {
	want := []string{
		"/usr/local/bin/mainstay",
		"/usr/local/lib/systemd/system/docker.service.d/10-mainstay.conf",
		"/usr/local/lib/systemd/system/mainstay-agent.service",
		"/usr/local/lib/systemd/system/mainstay-server.service",
		"/usr/local/lib/systemd/system/mainstay-up.service",
		"/usr/local/share/bash-completion/completions/mainstay",
		"/usr/local/share/fish/vendor_completions.d/mainstay.fish",
		"/usr/local/share/man/man1/mainstay.1",
		"/usr/local/share/zsh/site-functions/_mainstay",
	}
	const doc = "/usr/local/share/doc/mainstay/"
	isDoc := func(file string) bool { return strings.HasPrefix(file, doc) }
	if diff := cmp.Diff(want, slices.DeleteFunc(files(t, root), isDoc)); diff != "" {
		t.Fatalf("installed (-want +got):\n%s", diff)
	}
	for file, part := range map[string]string{
		want[1]: "\nTimeoutStopSec=30min\n",
		want[2]: "\nExecStart=/usr/local/bin/mainstay agent --config /etc/mainstay/agent.yaml\n",
		want[4]: "\nTimeoutStopSec=30min\n",
		want[5]: "__start_mainstay",
		want[7]: "\n.SS mainstay token create\n",

		doc + "examples/agent.yaml":                "\nserver: ",
		doc + "examples/shop/compose.yaml":         "\n  worker:\n",
		doc + "docs/getting-started/installing.md": "# Installing\n",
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
	for _, applet := range []string{"sh", "rm", "rmdir"} {
		check(t, os.Symlink("busybox", root+"/bin/"+applet))
	}
	const systemctl = "#!/bin/sh\necho \"$@\" >>/calls\ntest \"$1\" = daemon-reload\n"
	check(t, os.WriteFile(root+"/bin/systemctl", []byte(systemctl), 0o755))
	dpkg := func(args ...string) (output, calls string) {
		t.Helper()
		check(t, os.WriteFile(root+"/calls", nil, 0o644))
		output = run(t, "dpkg", append([]string{"--root=" + root, "--force-depends"}, args...)...)
		return output, read(t, root+"/calls")
	}
	const units = " mainstay-up.service mainstay-server.service mainstay-agent.service\n"

	if _, calls := dpkg("--install", first); calls != "daemon-reload\n" {
		t.Errorf("installing it runs systemctl %q, but without configuration no service may start", calls)
	}
	const volume = "var/lib/mainstay/node/pods/1/volumes/data"
	const clones = "var/lib/mainstay/git"
	for _, path := range []string{"etc/mainstay/up.yaml", clones + "/HEAD", clones + "-pulls/HEAD", volume} {
		check(t, os.MkdirAll(filepath.Dir(filepath.Join(root, path)), 0o755))
		check(t, os.WriteFile(filepath.Join(root, path), []byte("mine"), 0o600))
	}
	if _, calls := dpkg("--install", newer(t, first)); calls != "daemon-reload\ntry-restart"+units {
		t.Errorf("upgrading it runs systemctl %q", calls)
	}
	if _, calls := dpkg("--remove", "mainstay"); calls != "disable --now"+units+"daemon-reload\n" {
		t.Errorf("removing it runs systemctl %q", calls)
	}
	if read(t, root+"/etc/mainstay/up.yaml") != "mine" {
		t.Error("removing it changes the configuration")
	}
	output, _ := dpkg("--purge", "mainstay")
	if !strings.Contains(output, "Kept: /var/lib/mainstay, with volumes of Pods") {
		t.Errorf("purging it does not say what is kept:\n%s", output)
	}
	var left []string
	for _, dir := range []string{"etc", "usr", "var/lib/mainstay"} {
		if _, err := os.Stat(filepath.Join(root, dir)); err == nil {
			left = append(left, files(t, filepath.Join(root, dir))...)
		}
	}
	if diff := cmp.Diff([]string{"/mainstay/up.yaml", "/node/pods/1/volumes/data"}, left); diff != "" {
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
