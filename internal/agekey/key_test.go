package agekey

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"filippo.io/age"
	"github.com/google/go-cmp/cmp"
)

func generate(t *testing.T) (*Key, string) {
	t.Helper()
	key, secret, err := Generate()
	if err != nil {
		t.Fatal(err)
	}
	return key, secret
}

func TestKeyDecryptsWithAnyOfItsIdentities(t *testing.T) {
	classic, secret := generate(t)
	hybrid, err := age.GenerateHybridIdentity()
	if err != nil {
		t.Fatal(err)
	}
	both, err := Parse([]byte("\ufeff# from Windows\r\n" + secret + " \r\n\r\n" + hybrid.String() + "\n" + secret))
	if err != nil {
		t.Fatal(err)
	}
	want := append(classic.Recipients(), hybrid.Recipient().String())
	if diff := cmp.Diff(want, both.Recipients()); diff != "" {
		t.Fatal(diff)
	}
	for _, recipient := range want {
		wrapped, err := Wrap([]byte("value"), recipient)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := both.Unwrap(wrapped); err != nil || string(got) != "value" {
			t.Errorf("Unwrap = %q, %v", got, err)
		}
		other, _ := generate(t)
		if _, err := other.Unwrap(wrapped); err == nil {
			t.Error("another key has unwrapped the value")
		}
	}
}

func TestParseNamesTheMistakeWithoutRepeatingIt(t *testing.T) {
	key, secret := generate(t)
	for text, want := range map[string]string{
		"# empty":                            "mainstay key create",
		"#\n" + secret[:len(secret)-1]:       "line 2: the identity is damaged",
		key.Recipients()[0]:                  "public key",
		"AGE-PLUGIN-YUBIKEY-1ABC":            "plugins",
		"-----BEGIN AGE ENCRYPTED FILE-----": "age -d",
		"hunter2":                            "not an age identity",
	} {
		_, err := Parse([]byte(text))
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), text) {
			t.Errorf("error = %v, want %q", err, want)
		}
	}
}

func TestP11KeyIsNeverPrinted(t *testing.T) {
	key, secret := generate(t)
	_, loadErr := Load(secret)
	printed := fmt.Sprintf("%v %+v %#v %s %v %v", key, key, key, key, loadErr, CheckRecipient(secret))
	if loadErr == nil || strings.Contains(printed, secret) {
		t.Errorf("printed %s", printed)
	}
}

func TestLoadPrefersThePathToTheCredential(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("CREDENTIALS_DIRECTORY", dir)
	if key, err := Load(""); key != nil || err != nil {
		t.Fatalf("Load without a credential = %v, %v", key, err)
	}
	for name, path := range map[string]string{Credential: "", "other": filepath.Join(dir, "other")} {
		want, secret := generate(t)
		if err := os.WriteFile(filepath.Join(dir, name), []byte(secret), 0o600); err != nil {
			t.Fatal(err)
		}
		if got, err := Load(path); err != nil || !got.Has(want.Recipients()[0]) {
			t.Errorf("Load(%q) = %v, %v, want %v", path, got, err, want)
		}
	}
}
