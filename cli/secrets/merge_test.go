package secrets

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/internal/sops"
)

// branch writes a version of the file base, with another plaintext.
func (f *fixture) branch(name, text string, id identity) {
	f.t.Helper()
	plain, err := f.parse("base").Decrypt(id.Key)
	f.must(err)
	changed, err := plain.Update([]byte(text))
	f.must(err)
	f.write(name, string(changed))
}

func (f *fixture) encryptBase(text string, recipients ...string) {
	f.t.Helper()
	encrypted, err := sops.Encrypt(sops.YAML, []byte(text), recipients, sops.Rules{})
	f.must(err)
	f.write("base", string(encrypted))
}

func (f *fixture) merge() error {
	return f.workspace().Merge(f.t.Context(), "base", "ours", "theirs", "db.yaml")
}

func TestMergeCombinesChangesKeyByKey(t *testing.T) {
	const base = "data:\n  a: a\n  b: b\n"
	for name, c := range map[string]struct{ ours, theirs, want, conflict string }{
		"adjacent keys": {"a: A\n  b: b", "a: a\n  b: hunter2", "a: A\n  b: hunter2", ""},
		"added keys":    {"a: a\n  b: b\n  c: c", "# note\n  d: d\n  a: a", "a: a\n  c: c\n  # note\n  d: d", ""},
		"same change":   {"a: A\n  b: b", "a: A\n  b: B", "a: A\n  b: B", ""},
		"same key":      {"a: A\n  b: b", "a: hunter2\n  b: B", "a: A\n  b: B", "changed data.a."},
		"deleted key":   {"a: a\n  b: B", "a: a", "a: a\n  b: B", "changed data.b."},
	} {
		t.Run(name, func(t *testing.T) {
			f, id := newKeyedFixture(t)
			f.keyFile = id.file
			f.encryptBase(base, id.public)
			f.branch("ours", "data:\n  "+c.ours+"\n", id)
			f.branch("theirs", "data:\n  "+c.theirs+"\n", id)
			err := f.merge()
			text := fmt.Sprint(err)
			if (err == nil) != (c.conflict == "") || !strings.Contains(text, c.conflict) {
				t.Errorf("error %v, want %q", err, c.conflict)
			}
			if got := f.decrypt("ours", id); got != "data:\n  "+c.want+"\n" {
				t.Errorf("got\n%s", got)
			}
			f.err.WriteString(text)
			f.expectNoPassword()
		})
	}
}

func TestMergeKeepsRemovedKeyOut(t *testing.T) {
	f, id := newKeyedFixture(t)
	f.keyFile = id.file
	f.encryptBase("a: a\n", id.public, f.newIdentity().public)
	f.branch("ours", "a: hunter2\n", id)
	f.write("theirs", f.read("base"))
	f.must(f.workspace().Rekey(t.Context(), []string{"theirs"}))
	before := f.parse("ours").Values[0].Ciphertext
	f.must(f.merge())
	f.expectRecipients("ours", id)
	if f.decrypt("ours", id) != "a: hunter2\n" || f.parse("ours").Values[0].Ciphertext == before {
		t.Error("the merged file lacks the new value, or the removed key could read it")
	}
}

func TestMergeWithoutKeyChangesNothing(t *testing.T) {
	f, id := newKeyedFixture(t)
	f.encryptBase("a: a\n", id.public)
	f.branch("ours", "a: hunter2\n", id)
	f.branch("theirs", "a: a\nb: b\n", id)
	f.expectError("MAINSTAY_KEY_FILE", f.merge)
}

func TestMergeLeavesPlainFilesToGit(t *testing.T) {
	f := newFixture(t)
	f.write("base", "a\nb\nc\n")
	f.write("ours", "A\nb\nc\n")
	f.write("theirs", "a\nb\nC\n")
	if f.must(f.merge()); f.read("ours") != "A\nb\nC\n" {
		t.Errorf("got %q", f.read("ours"))
	}
}

func TestMergeDriverIsInstalledForEncryptedFiles(t *testing.T) {
	f, id := newKeyedFixture(t)
	git := func(args ...string) string {
		out, err := exec.Command("git", args...).Output()
		f.must(err)
		return string(out)
	}
	git("init")
	f.encryptBase("a: a\n", id.public)
	f.write("my app/values.yaml", f.read("base"))
	f.must(os.Remove("base"))
	f.write(gitAttributes, "*.png binary")
	for range 2 {
		f.must(f.workspace().InstallMergeDriver(t.Context()))
	}
	const want = "my app/values.yaml: merge: mainstay\nnew.sops.yaml: merge: mainstay\nweb.yaml: merge: unspecified\n"
	if got := git("check-attr", "merge", "my app/values.yaml", "new.sops.yaml", "web.yaml"); got != want {
		t.Errorf("got\n%s", got)
	}
	if got := f.read(gitAttributes); strings.Count(got, "\n") != 3 {
		t.Errorf("want the old line and two new ones:\n%s", got)
	}
	if got := git("config", "merge.mainstay.driver"); got != mergeCommand+"\n" {
		t.Errorf("the driver is %q", got)
	}
}
