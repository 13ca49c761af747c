package clusterkey

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/internal/agekey"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/sops"
	"github.com/mainstay-cluster/mainstay/manifest/filetree"
)

const testFingerprint = "a4cc6f1f01781661ed24f0aa443c7c68"

// testKey returns the key with the bytes 0 to 31.
func testKey() *Key {
	key := &Key{}
	for i := range keyBytes {
		key.secret = append(key.secret, byte(i))
	}
	return key
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func newAgeKey() *agekey.Key {
	key, _, err := agekey.Generate()
	return must(key, err)
}

func read(t *testing.T, text []byte) File {
	return must(Read(t.Context(), filetree.Files(map[string][]byte{Path: text}, "prod")))
}

// The expected values were computed with Python's hmac module, following RFC 5869. They must never change.
func TestDerivedValuesArePinned(t *testing.T) {
	const want = "6bcdd57b46ba8c3b7a8bd549dc986a5825d29ae604a0fd72e4b9f68339e92159"
	if got := hex.EncodeToString(testKey().Derive("backup", "shop", "data")); got != want {
		t.Errorf("derived %s, want %s", got, want)
	}
	if got := testKey().Fingerprint(); got != testFingerprint {
		t.Errorf("fingerprint %s, want %s", got, testFingerprint)
	}
}

func TestDerivedValuesDifferByPurposeAndDestination(t *testing.T) {
	seen := map[string]bool{}
	for _, parts := range [][]string{
		{"backup", "a", "b"}, {"chart", "a", "b"}, {"backup", "ab"}, {"backup", "ab", ""}, {"backup", "a,1:b"},
		{"backupa", "b"},
	} {
		value := string(testKey().Derive(parts[0], parts[1:]...))
		if seen[value] {
			t.Errorf("%q gives the value of another destination", parts)
		}
		seen[value] = true
	}
}

func TestP11KeyIsNeverShown(t *testing.T) {
	key := testKey()
	text := must(key.encrypt(newAgeKey().Recipients()))
	if bytes.Contains(text, []byte(hex.EncodeToString(key.secret))) {
		t.Errorf("the file has the plain key:\n%s", text)
	}
	if got := fmt.Sprintf("%v %#v %x", key, key, key); strings.ReplaceAll(got, testFingerprint, "") != "  " {
		t.Errorf("the key prints as %s", got)
	}
}

func TestOpenNamesTheMissingRecipient(t *testing.T) {
	recipient := newAgeKey().Recipients()[0]
	file := read(t, must(Generate([]string{recipient})))
	for _, key := range []*agekey.Key{nil, newAgeKey()} {
		opened, problems := file.Open(key)
		if opened != nil || len(problems) != 1 {
			t.Fatalf("key %v, problems %v", opened, problems)
		}
		p := problems[0]
		if p.Code != object.CodeMissingKey || p.Subject != recipient || !strings.Contains(p.Message, recipient) ||
			p.Path != "prod/"+Path {
			t.Errorf("problem %+v", p)
		}
	}
}

// Anybody can encrypt for the public key, so a fingerprint counts only if the key matches it.
func TestOpenRejectsAnotherKeysFingerprint(t *testing.T) {
	key := newAgeKey()
	plain := fmt.Appendf(nil, `{"fingerprint": %q, "key": %q}`, testFingerprint, strings.Repeat("ab", keyBytes))
	encrypted := must(sops.Encrypt(sops.JSON, plain, key.Recipients(), sops.Rules{EncryptedRegex: "^key$"}))
	generated := must(Generate(key.Recipients()))
	edited := bytes.Replace(generated, []byte(read(t, generated).Fingerprint), []byte(testFingerprint), 1)
	for _, text := range [][]byte{encrypted, edited} {
		opened, problems := read(t, text).Open(key)
		if opened != nil || len(problems) != 1 || problems[0].Code != object.CodeDecryptionFailed {
			t.Errorf("key %v, problems %v", opened, problems)
		}
	}
}

func TestCheck(t *testing.T) {
	recipients := newAgeKey().Recipients()
	same, other := must(testKey().encrypt(recipients)), must(Generate(recipients))
	unrelated := must(sops.Encrypt(sops.JSON, []byte(`{"a": "b"}`), recipients, sops.Rules{}))
	const confirmed = "New key\n\nreplace-cluster-key: " + testFingerprint + "\n"
	for name, tc := range map[string]struct {
		path                 string
		text                 []byte
		known, message, want string
	}{
		"none":               {"a.yaml", nil, "", "", ""},
		"first":              {Path, same, "", "", ""},
		"same":               {Path, same, testFingerprint, "", ""},
		"replaced":           {Path, other, testFingerprint, "", "replaces the cluster key"},
		"removed":            {".mainstay/other", nil, testFingerprint, "", "`" + Trailer + ": " + testFingerprint},
		"not a directory":    {".mainstay", nil, testFingerprint, "", "removes the cluster key"},
		"replaced knowingly": {Path, other, testFingerprint, confirmed, ""},
		"removed knowingly":  {"a.yaml", nil, testFingerprint, confirmed, ""},
		"old confirmation":   {Path, same, strings.Repeat("0", 32), confirmed, "replaces the cluster key"},
		"plain":              {Path, []byte(`{"key": "00"}`), testFingerprint, confirmed, "not encrypted"},
		"another SOPS file":  {Path, unrelated, "", "", "must have a plain fingerprint"},
		"a directory":        {Path + "/x", nil, "", "", "must be a plain file"},
		"too large":          {Path, make([]byte, maxFileBytes+1), "", "", "at most"},
	} {
		tree := filetree.Files(map[string][]byte{tc.path: tc.text}, "")
		cluster := &object.Cluster{Status: object.ClusterStatus{ClusterKey: tc.known}}
		problems := must(CheckTree(t.Context(), tree, cluster, tc.message))
		if (len(problems) == 0) != (tc.want == "") || !strings.Contains(fmt.Sprint(problems), tc.want) {
			t.Errorf("%s: problems %v, want %q", name, problems, tc.want)
		}
	}
}
