package agekey

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"

	"filippo.io/age"
)

func encryptedFile(t *testing.T, plain []byte) (*Key, []byte) {
	t.Helper()
	key, _, err := Generate()
	if err != nil {
		t.Fatal(err)
	}
	file, err := key.EncryptBytes(plain)
	if err != nil {
		t.Fatal(err)
	}
	return key, file
}

func TestFileNamesItsRecipients(t *testing.T) {
	key, file := encryptedFile(t, []byte("value"))
	plain, recipients, err := key.DecryptBytes(file)
	if err != nil || string(plain) != "value" || !key.Matches(recipients) {
		t.Errorf("got %q for %v, %v", plain, recipients, err)
	}
	ordinary, err := age.Decrypt(bytes.NewReader(file), key.ageIdentities()...)
	if err != nil {
		t.Fatalf("as an ordinary age file: %v", err)
	}
	if plain, err := io.ReadAll(ordinary); err != nil || string(plain) != "value" {
		t.Errorf("as an ordinary age file: %q, %v", plain, err)
	}
	other, _ := encryptedFile(t, nil)
	for _, wrong := range []*Key{nil, other} {
		_, _, err := wrong.DecryptBytes(file)
		if !errors.Is(err, ErrWrongKey) || !strings.Contains(err.Error(), "encrypted for "+key.Recipients()[0]) {
			t.Errorf("with key %v: %v", wrong, err)
		}
	}
}

func TestFileWithoutKeyIsPlain(t *testing.T) {
	file, err := (*Key)(nil).EncryptBytes([]byte("value"))
	if err != nil || string(file) != "value" {
		t.Fatalf("got %q, %v", file, err)
	}
	key, _ := encryptedFile(t, nil)
	if plain, recipients, err := key.DecryptBytes(file); err != nil || string(plain) != "value" || recipients != nil {
		t.Errorf("got %q for %v, %v", plain, recipients, err)
	}
}

func TestFileDamageIsNotWrongKey(t *testing.T) {
	key, file := encryptedFile(t, []byte("value"))
	for i := len(fileMagic); i < len(file); i++ {
		flipped := slices.Clone(file)
		flipped[i] ^= 1
		for _, damaged := range [][]byte{flipped, file[:i]} {
			if _, _, err := key.DecryptBytes(damaged); err == nil || errors.Is(err, ErrWrongKey) {
				t.Fatalf("damage at byte %d: %v", i, err)
			}
		}
	}
}

func TestFileTruncatedAtChunkIsRejected(t *testing.T) {
	const chunk, tag = 64 << 10, 16
	key, file := encryptedFile(t, bytes.Repeat([]byte("x"), 2*chunk))
	if _, _, err := key.DecryptBytes(file[:len(file)-chunk-tag]); err == nil {
		t.Error("a file without its last chunk was accepted")
	}
}
