package secrets

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/internal/agekey"
	"github.com/mainstay-cluster/mainstay/manifest/clusterkey"
)

func TestCreateKeyPrintsAKeyFileAndPreparesTheRepository(t *testing.T) {
	f := newFixture(t)
	f.must(f.workspace().CreateKey(""))
	key, err := agekey.Parse(f.out.Bytes())
	f.must(err)
	f.expectReport("password manager")
	texts := f.files(f.root)
	texts["the advice"] = f.err.String()
	for name, text := range texts {
		if strings.Contains(text, "AGE-SECRET-KEY") {
			t.Errorf("%s has the key", name)
		}
	}
	f.must(f.create(literals("a=b")))
	f.expectRecipients("db.sops.yaml", identity{Key: key})
	f.expectRecipients(clusterkey.Path, identity{Key: key})

	before := f.read(sopsConfigFile) + f.read(clusterkey.Path)
	f.must(f.workspace().CreateKey(""))
	f.expectReport("this one was not added")
	if f.read(sopsConfigFile)+f.read(clusterkey.Path) != before {
		t.Error("a second key has changed the repository")
	}
}

func TestCreateKeyWritesAPrivateFileOnce(t *testing.T) {
	f := newFixture(t)
	file := filepath.Join(f.home, "key")
	f.must(f.workspace().CreateKey(file))
	info, err := os.Stat(file)
	f.must(err)
	if info.Mode().Perm() != 0o600 || f.out.Len() > 0 {
		t.Errorf("mode %v, output %q", info.Mode(), &f.out)
	}
	key := f.read(file)
	f.expectError("already exists", func() error { return f.workspace().CreateKey(file) })
	f.keyFile = file
	f.must(f.workspace().PrintPublicKeys())
	if f.read(file) != key || !strings.Contains(key, "# public key: "+f.out.String()) {
		t.Errorf("the public key %q is not that of the first key", &f.out)
	}
}

func TestCreateKeyKeepsTheKeyOutOfWorkingTrees(t *testing.T) {
	f := newFixture(t)
	link := filepath.Join(f.home, "link")
	f.must(os.Symlink(f.root, link))
	for _, file := range []string{"key", filepath.Join(link, "key")} {
		f.expectError("in a Git working tree", func() error { return f.workspace().CreateKey(file) })
	}
	redirected, err := os.Create("redirected")
	f.must(err)
	defer redirected.Close()
	w := f.workspace()
	w.Out = redirected
	f.expectError("redirected is in a Git working tree", func() error { return w.CreateKey("") })
}

func TestCreateKeyOutsideARepositoryWritesNothing(t *testing.T) {
	f := newFixture(t)
	t.Chdir(f.home)
	f.must(f.workspace().CreateKey(""))
	f.expectReport("not a Git repository")
	if files := f.files(f.home); len(files) > 0 {
		t.Errorf("it wrote %v", files)
	}
}

func TestKeysAreFoundWhereSopsLooks(t *testing.T) {
	f := newFixture(t)
	f.expectError("no key found", f.workspace().PrintPublicKeys)
	a, b, c, d, flag := f.newIdentity(), f.newIdentity(), f.newIdentity(), f.newIdentity(), f.newIdentity()
	t.Setenv("SOPS_AGE_KEY", a.private+" "+b.private)
	t.Setenv("SOPS_AGE_KEY_FILE", c.file)
	f.write(sopsKeyFile(), d.private)
	f.must(f.workspace().PrintPublicKeys())
	want := strings.Join([]string{a.public, b.public, c.public, d.public, ""}, "\n")
	if got := f.out.String(); got != want {
		t.Errorf("public keys %q, want %q", got, want)
	}
	t.Setenv("SOPS_AGE_KEY_FILE", "AGE-SECRET-KEY-"+password)
	f.expectError("$SOPS_AGE_KEY_FILE", f.workspace().PrintPublicKeys)
	f.keyFile = flag.file
	f.must(f.workspace().PrintPublicKeys())
	if f.out.String() != flag.public+"\n" {
		t.Errorf("with --key-file: %q", &f.out)
	}
}
