package simulation

import (
	"fmt"
	"maps"
	"strconv"
	"testing"

	"github.com/mainstay-cluster/mainstay/controllers/externalsecret/secretstore/vaulttest"
	"github.com/mainstay-cluster/mainstay/internal/agekey"
	"github.com/mainstay-cluster/mainstay/internal/sops"
	"github.com/mainstay-cluster/mainstay/manifest/clusterkey"
	"github.com/mainstay-cluster/mainstay/test/servertest"
)

// lifeEncrypted has the files that a life with a key encrypts, and the keys whose values it encrypts in them.
var lifeEncrypted = map[string]string{
	"shop/secret.yaml":      "^stringData$",
	"shop/variables.yaml":   "^stringData$",
	"shop/widget.yaml":      "^text$",
	"shop/sealing-key.yaml": "^stringData$",
	"blog/.env":             ".",
	"logs.yaml":             "^value$",
	"tool.yaml":             "^value$",
	"backup.yaml":           "^value$",
}

// lifeKey is the key of a life whose Secret and data directory are encrypted. It is nil in other lives.
type lifeKey struct {
	t          *testing.T
	recipient  string
	identity   string
	clusterKey []byte            // the file
	sealed     map[string][]byte // files by path
	encrypted  map[string][]byte // by plaintext, so that a revert restores the same file
}

func newLifeKey(t *testing.T) *lifeKey {
	key, identity, err := agekey.Generate()
	must(t, err)
	k := &lifeKey{t: t, recipient: key.Recipients()[0], identity: identity, encrypted: map[string][]byte{}}
	k.clusterKey, err = clusterkey.Generate(key.Recipients())
	must(t, err)
	k.sealed = sealedFiles(t)
	return k
}

// forServer returns the life's identity together with a new one. So each start of a server rotates its data key.
func (k *lifeKey) forServer() *agekey.Key {
	if k == nil {
		return nil
	}
	_, spare, err := agekey.Generate()
	must(k.t, err)
	key, err := agekey.Parse([]byte(k.identity + "\n" + spare))
	must(k.t, err)
	return key
}

// files returns the repository's files by path. A life with a key has a cluster key, and encrypts files. Only there is
// ${encrypted} the planted password.
func (l *life) files(v variables) map[string][]byte {
	v = v.with("key", strconv.FormatBool(l.key != nil)).with("dollar", "$").with("vault.token", vaulttest.Token)
	if l.key == nil {
		return v.with("encrypted", "public").files(l.t)
	}
	files := v.with("encrypted", "hunter2").files(l.t)
	files[clusterkey.Path] = l.key.clusterKey
	if v.has("shop") {
		maps.Copy(files, l.key.sealed)
	}
	for name, regex := range lifeEncrypted {
		if files[name] != nil {
			files[name] = l.key.encrypt(sops.FormatOf(name), files[name], regex)
		}
	}
	return files
}

func (k *lifeKey) encrypt(format sops.Format, plain []byte, regex string) []byte {
	if k.encrypted[string(plain)] == nil {
		text, err := sops.Encrypt(format, plain, []string{k.recipient}, sops.Rules{EncryptedRegex: regex})
		must(k.t, err)
		k.encrypted[string(plain)] = text
	}
	return k.encrypted[string(plain)]
}

func TestP11CommittedKeyIsReportedUntilItIsRotated(t *testing.T) {
	runProject(t, withoutPhotos, func(t *testing.T, c *projectCluster) {
		key, secret := servertest.NewKey(t)
		files := projectFiles(withoutPhotos, "")
		files[".sops.yaml"] = []byte("creation_rules: [{age: " + key.Recipients()[0] + "}]")
		files["shop.key"] = []byte(secret)
		c.commit(files, "add everything")
		c.wantReasons("KeyExposed")
		delete(files, "shop.key")
		c.commit(files, "remove the file")
		c.wantReasons("KeyExposed")
		next, _ := servertest.NewKey(t)
		files[".sops.yaml"] = fmt.Appendf(nil, "creation_rules: [{age: %v}] # was %v", next, key)
		c.commit(files, "rotate")
		c.wantReasons()
	})
}
