package wireguard

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"github.com/mainstay-cluster/mainstay/internal/atomicfile"
)

const (
	keyFile     = "key"      // the private key in use
	nextKeyFile = "next-key" // its successor, until all nodes are told about that
	// maxKeyAge is when a key is rotated at the latest. keyAgeSpread keeps nodes from rotating at the same time.
	maxKeyAge    = 30 * 24 * time.Hour
	keyAgeSpread = 3 * 24 * time.Hour
)

// keyStore holds the node's private keys, in a directory.
type keyStore struct{ dir string }

// keys is the result of keyStore.advance.
type keys struct {
	private   wgtypes.Key // to use now; zero if no key has been published yet
	announced wgtypes.Key // the public key to report
}

// advance takes the next step of a rotation. published is the public key that servers give to other nodes. A new key is
// used only once it is published, so that all nodes change at the same moment. It is created if there is no key, or if
// the key is old and mayRotate says so. After an error, as on a full disk, the keys that are not zero can be used.
func (s keyStore) advance(published string, now time.Time, mayRotate func() bool) (keys, error) {
	current, created, err := s.read(keyFile)
	if err != nil {
		return keys{}, err
	}
	next, _, err := s.read(nextKeyFile)
	if err != nil {
		return keys{}, err
	}
	switch none := (wgtypes.Key{}); {
	case next != none && next.PublicKey().String() == published:
		current = next
		err = s.promote()
	case next != none:
	case current == none || now.Sub(created) >= lifetime(current) && mayRotate():
		next, err = s.createNext()
	}
	result := keys{private: current}
	if announced := cmp.Or(next, current); announced != (wgtypes.Key{}) {
		result.announced = announced.PublicKey()
	}
	return result, err
}

func lifetime(key wgtypes.Key) time.Duration {
	return maxKeyAge - keyAgeSpread/256*time.Duration(key.PublicKey()[0])
}

// read returns a zero key if the file is missing or holds no key. A new key then takes its place.
func (s keyStore) read(name string) (key wgtypes.Key, created time.Time, err error) {
	path := filepath.Join(s.dir, name)
	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return wgtypes.Key{}, time.Time{}, nil
	}
	if err != nil {
		return wgtypes.Key{}, time.Time{}, fmt.Errorf("read the private key: %w", err)
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return wgtypes.Key{}, time.Time{}, fmt.Errorf("read the private key: %w", err)
	}
	key, _ = wgtypes.ParseKey(strings.TrimSpace(string(text)))
	return key, info.ModTime(), nil
}

func (s keyStore) createNext() (wgtypes.Key, error) {
	key, err := wgtypes.GeneratePrivateKey()
	if err == nil {
		err = os.MkdirAll(s.dir, 0o700)
	}
	if err == nil {
		err = atomicfile.ReplaceFile(filepath.Join(s.dir, nextKeyFile), []byte(key.String()+"\n"))
	}
	if err != nil {
		return wgtypes.Key{}, fmt.Errorf("create a private key: %w", err)
	}
	return key, nil
}

func (s keyStore) promote() error {
	if err := os.Rename(filepath.Join(s.dir, nextKeyFile), filepath.Join(s.dir, keyFile)); err != nil {
		return fmt.Errorf("replace the private key: %w", err)
	}
	return nil // if a crash undoes this, the next start does it again
}
