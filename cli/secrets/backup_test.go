package secrets

import (
	"encoding/hex"
	"testing"

	"github.com/mainstay-cluster/mainstay/manifest/clusterkey"
)

func TestBackupPasswordNeedsOnlyTheCloneAndTheKey(t *testing.T) {
	f, id := newKeyedFixture(t)
	password := func() error { return f.workspace().PrintBackupPassword(t.Context(), "shop", "data") }
	f.expectError("there is no mainstay.yaml", password)
	f.write("prod/mainstay.yaml", "{kind: Cluster, metadata: {name: home}, spec: {backups: {repository: /b/}}}")
	f.expectError("cluster-key.json is missing", password)
	text, err := clusterkey.Generate([]string{id.public})
	f.must(err)
	f.write("prod/"+clusterkey.Path, string(text))
	f.expectError("no key found", password)
	f.keyFile = f.newIdentity().file
	f.expectError("your key cannot decrypt", password)

	f.keyFile = id.file
	key, err := f.workspace().openClusterKey(t.Context(), "prod/"+clusterkey.Path)
	f.must(err)
	f.must(password())
	if want := hex.EncodeToString(key.Derive("backup", "home/shop/data")) + "\n"; f.out.String() != want {
		t.Errorf("password %q, want %q", &f.out, want)
	}
	f.must(f.workspace().PrintBackupRepository("shop", "data"))
	if f.out.String() != "/b/home/shop/data\n" {
		t.Errorf("repository %q", &f.out)
	}
}
