package secrets

import (
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/manifest/clusterkey"
)

func TestDecryptRestoresFilesExceptClusterKey(t *testing.T) {
	f, id := newKeyedFixture(t)
	f.must(f.create(literals("password=" + password)))
	clusterKey := f.read(clusterkey.Path)
	decrypt := func() error { return f.workspace().Decrypt([]string{"."}) }
	f.expectError("--key-file", decrypt)
	f.keyFile = id.file
	f.must(decrypt())
	if text := f.read("db.sops.yaml"); !strings.Contains(text, password) || strings.Contains(text, "sops:") {
		t.Errorf("the file is not decrypted:\n%s", text)
	}
	if f.read(clusterkey.Path) != clusterKey {
		t.Error("the cluster key has changed")
	}
}
