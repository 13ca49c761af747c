//go:build unix

package secrets

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/manifest/clusterkey"
)

// newEditFixture returns a user with the key, and a Secret with the keys password and user.
func newEditFixture(t *testing.T) (*fixture, identity) {
	f, id := newKeyedFixture(t)
	f.must(f.create(literals("password="+password, "user=app")))
	f.keyFile = id.file
	return f, id
}

// edit edits the Secret with a shell script, which gets the plaintext's path as $1.
func (f *fixture) edit(script string) error {
	return f.workspace().Edit(f.t.Context(), "db.sops.yaml", "edit() { "+script+"; }; edit")
}

// replace returns a script that replaces text.
func replace(old, new string) string {
	return `sed 's/` + old + `/` + new + `/' "$1" >"$1.swp" && cp "$1.swp" "$1"`
}

// draft returns the plaintext of the only draft, and deletes it.
func (f *fixture) draft(id identity) string {
	f.t.Helper()
	drafts, _ := filepath.Glob(filepath.Join(f.home, "*.draft"))
	if len(drafts) != 1 {
		f.t.Fatalf("drafts: %q", drafts)
	}
	f.expectReport("mainstay secret edit " + drafts[0])
	defer os.Remove(drafts[0])
	return f.decrypt(drafts[0], id)
}

func TestP11EditKeepsThePlaintextPrivate(t *testing.T) {
	f, id := newEditFixture(t)
	unchanged := f.parse("db.sops.yaml").Values[0].Ciphertext
	f.must(f.edit(`ls -ld "${1%/*}" "$1"; ` + replace("app", "admin")))
	listing := f.out.String()
	if !strings.Contains(listing, "drwx------") || !strings.Contains(listing, "-rw-------") ||
		strings.Contains(listing, f.root) {
		t.Errorf("the temporary files:\n%s", listing)
	}
	f.expectNoPassword()
	f.expectValues("db.sops.yaml", id, map[string]string{"password": password, "user": "admin"})
	if !strings.Contains(f.read("db.sops.yaml"), unchanged) {
		t.Error("an unchanged value has a new ciphertext")
	}
}

func TestEditWithoutChangeWritesNothing(t *testing.T) {
	f, _ := newEditFixture(t)
	before := f.read("db.sops.yaml")
	f.must(f.edit("true"))
	f.expectReport("is unchanged")
	if f.read("db.sops.yaml") != before {
		t.Error("the file has changed")
	}
}

func TestEditKeepsAnInvalidEditAsEncryptedDraft(t *testing.T) {
	f, id := newEditFixture(t)
	for _, tc := range []struct{ script, typed, want string }{
		{replace("app", "[admin"), "[admin", "db.sops.yaml:"},
		{replace("app", "5432"), "5432", "stringData.user must be a string"},
		{replace("  user", "user"), "\nuser", "db.sops.yaml:7: a Secret has no such field"},
		{replace("stringData", "x") + "; " + replace("Secret", "Other"), "Other", "x.user would be readable"},
		{replace("app", "admin") + "; exit 1", "admin", "exit status 1"},
	} {
		f.expectError(tc.want, func() error { return f.edit(tc.script) })
		f.expectNoPassword()
		if got := f.draft(id); !strings.Contains(got, tc.typed) {
			t.Errorf("the draft lacks %q:\n%s", tc.typed, got)
		}
	}
}

func TestEditDoesNotOverwriteAConcurrentChange(t *testing.T) {
	f, id := newEditFixture(t)
	err := f.edit("echo pulled >db.sops.yaml; " + replace("app", "admin"))
	if err == nil || f.read("db.sops.yaml") != "pulled\n" || !strings.Contains(f.draft(id), "admin") {
		t.Errorf("error %v, file:\n%s", err, f.read("db.sops.yaml"))
	}
}

func TestP11EditRemovesThePlaintextAfterASignal(t *testing.T) {
	f, _ := newEditFixture(t)
	for _, signal := range []string{"INT", "TERM", "HUP"} {
		script := "kill -" + signal + " $PPID; exec sleep 600"
		f.expectError("No file was changed", func() error { return f.edit(script) })
		f.expectNoPassword()
	}
}

func TestEditRefusesWhatItCannotDoSafely(t *testing.T) {
	f, id := newEditFixture(t)
	f.write("plain.yaml", "a: b\n")
	f.write("renamed.yaml", strings.Replace(f.read("db.sops.yaml"), "name: db", "name: other", 1))
	for path, want := range map[string]string{
		"plain.yaml":    "is not encrypted",
		"renamed.yaml":  "the MAC does not match",
		"missing.yaml":  "read missing.yaml",
		clusterkey.Path: "must not change",
	} {
		f.expectError(want, func() error { return f.workspace().Edit(t.Context(), path, "true") })
	}
	t.Setenv("XDG_RUNTIME_DIR", "")
	t.Setenv("TMPDIR", f.root)
	f.expectError("set $TMPDIR", func() error { return f.edit("true") })
	f.keyFile = ""
	f.expectError("needs the key for "+id.public, func() error { return f.edit("true") })
}
