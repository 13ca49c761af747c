package server

import (
	"strconv"
	"testing"

	"github.com/mainstay-cluster/mainstay/gitsync/clusterkey"
	"github.com/mainstay-cluster/mainstay/internal/agekey"
	"github.com/mainstay-cluster/mainstay/internal/sops"
)

// lifeSecretFile is the file that a life with a key encrypts.
const lifeSecretFile = "shop/secret.yaml"

// lifeKey is the key of a life whose Secret and data directory are encrypted. It is nil in other lives.
type lifeKey struct {
	t          *testing.T
	recipient  string
	identity   string
	clusterKey []byte            // the file
	encrypted  map[string][]byte // by plaintext, so that a revert restores the same file
}

func newLifeKey(t *testing.T) *lifeKey {
	key, identity, err := agekey.Generate()
	must(t, err)
	k := &lifeKey{t: t, recipient: key.Recipients()[0], identity: identity, encrypted: map[string][]byte{}}
	k.clusterKey, err = clusterkey.Generate(key.Recipients())
	must(t, err)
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

// files returns the repository's files by path. A life with a key has a cluster key, and encrypts the Secret.
func (l *life) files(v variables) map[string][]byte {
	files := v.with("key", strconv.FormatBool(l.key != nil)).files(l.t)
	if l.key != nil {
		files[clusterkey.Path] = l.key.clusterKey
	}
	plain, declared := files[lifeSecretFile]
	if l.key == nil || !declared {
		return files
	}
	if l.key.encrypted[string(plain)] == nil {
		rules := sops.Rules{EncryptedRegex: "^stringData$"}
		text, err := sops.Encrypt(sops.YAML, plain, []string{l.key.recipient}, rules)
		must(l.t, err)
		l.key.encrypted[string(plain)] = text
	}
	files[lifeSecretFile] = l.key.encrypted[string(plain)]
	return files
}
