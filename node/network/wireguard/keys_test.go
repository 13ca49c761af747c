package wireguard

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"
)

func always() bool { return true }

func advance(t *testing.T, s keyStore, published wgtypes.Key, age time.Duration, mayRotate func() bool) keys {
	t.Helper()
	k, err := s.advance(published.String(), time.Now().Add(age), mayRotate)
	if err != nil {
		t.Fatal(err)
	}
	return k
}

// storeInUse returns a store whose first key is published.
func storeInUse(t *testing.T) (keyStore, keys) {
	t.Helper()
	s := keyStore{filepath.Join(t.TempDir(), Dir)}
	first := advance(t, s, wgtypes.Key{}, 0, always)
	if first.private != (wgtypes.Key{}) {
		t.Error("the first key is used before other nodes know it")
	}
	return s, advance(t, s, first.announced, 0, always)
}

func TestOldKeyIsUsedUntilItsSuccessorIsPublished(t *testing.T) {
	s, old := storeInUse(t)
	if young := advance(t, s, old.announced, maxKeyAge-keyAgeSpread-time.Hour, always); young != old {
		t.Error("a young key is rotated")
	}
	if held := advance(t, s, old.announced, maxKeyAge, func() bool { return false }); held != old {
		t.Error("a key is rotated although that is not allowed")
	}
	announced := advance(t, s, old.announced, maxKeyAge, always)
	if announced.private != old.private || announced.announced == old.announced {
		t.Fatal("want the old key in use, and a new one announced")
	}
	if again := advance(t, s, old.announced, maxKeyAge, always); again != announced {
		t.Error("the announced key changes")
	}
	if rotated := advance(t, s, announced.announced, 0, always); rotated.private.PublicKey() != announced.announced {
		t.Error("the published key is not used")
	}
	if files, _ := os.ReadDir(s.dir); len(files) != 1 {
		t.Errorf("files %v, want only the new key", files)
	}
}

func TestDamagedKeyIsReplaced(t *testing.T) {
	s, old := storeInUse(t)
	path := filepath.Join(s.dir, keyFile)
	if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("the key is %v (%v), want it readable only by its owner", info, err)
	}
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if got := advance(t, s, old.announced, 0, func() bool { return false }); got.announced == old.announced {
		t.Error("the lost key is still announced")
	}
}

func TestOldKeyStaysInUseIfNoNewOneCanBeWritten(t *testing.T) {
	s, old := storeInUse(t)
	if err := os.MkdirAll(filepath.Join(s.dir, nextKeyFile+".tmp", "obstacle"), 0o700); err != nil {
		t.Fatal(err)
	}
	got, err := s.advance(old.announced.String(), time.Now().Add(maxKeyAge), always)
	if err == nil || got != old {
		t.Errorf("error %v, want one, and the old key", err)
	}
}
