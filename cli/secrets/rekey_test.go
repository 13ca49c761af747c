package secrets

import (
	"maps"
	"testing"

	"github.com/mainstay-cluster/mainstay/manifest/clusterkey"
)

func (f *fixture) rekey(paths ...string) error { return f.workspace().Rekey(f.t.Context(), paths) }

func TestRekeyMovesEveryFileToTheNewKey(t *testing.T) {
	f, old := newKeyedFixture(t)
	f.write("apps/.env", "A="+password+"\n")
	f.must(f.workspace().Encrypt([]string{"apps/.env"}, ""))
	f.must(f.create(literals("a=" + password)))
	f.write("README.md", "For example:\n\n```\n"+f.read("db.sops.yaml")+"```\n")
	f.write("nested/.git", "gitdir: elsewhere")
	f.write("nested/db.yaml", f.read("db.sops.yaml"))
	want := map[string]string{}
	for _, path := range []string{"apps/.env", "db.sops.yaml", clusterkey.Path} {
		want[path] = f.decrypt(path, old)
	}

	next := f.newIdentity()
	f.write(sopsConfigFile, `creation_rules: [{path_regex: \.(yaml|env)$, age: `+next.public+"}]")
	f.keyFile = old.file
	t.Chdir("apps")
	f.must(f.rekey())
	t.Chdir(f.root)
	f.expectReport("Added the public key " + next.public + ".\nRemoved the public key " + old.public + ".\nMake")
	f.expectReport("a removed key still decrypts Git's history")
	f.expectNoPassword()
	for path, plain := range want {
		f.expectRecipients(path, next)
		if got := f.decrypt(path, next); got != plain {
			t.Errorf("%s has changed from %q to %q", path, plain, got)
		}
	}
	f.expectRecipients("nested/db.yaml", old)

	before := f.files(f.root)
	f.must(f.rekey())
	f.expectReport("Nothing to do")
	if !maps.Equal(before, f.files(f.root)) {
		t.Error("the second run has changed a file")
	}
}

func TestRekeyChangesAllFilesOrNone(t *testing.T) {
	f, first := newKeyedFixture(t)
	f.must(f.create(literals("a=b")))
	second, third := f.newIdentity(), f.newIdentity()
	f.write(sopsConfigFile, "creation_rules: [{age: "+second.public+"}]")
	f.must(f.create(Secret{Name: "z", Literals: []string{"a=b"}}))
	f.write(sopsConfigFile, "creation_rules: [{age: ["+first.public+", "+third.public+"]}]")
	f.keyFile = first.file
	f.expectError("needs the key for "+second.public, func() error { return f.rekey() })
	f.expectError("missing not found", func() error { return f.rekey("db.sops.yaml", "missing") })

	f.must(f.rekey("db.sops.yaml", ".mainstay"))
	f.expectRecipients("db.sops.yaml", first, third)
	f.keyFile = second.file // the files that are done need no key
	f.must(f.rekey())
	f.expectRecipients("z.sops.yaml", first, third)
}
