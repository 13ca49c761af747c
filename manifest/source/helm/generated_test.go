package helm_test

import (
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/crypto/bcrypt"
)

const secret = "apiVersion: v1\nkind: Secret\nmetadata: {name: db}\nstringData:\n"

// Clusters keep these values as passwords. If this test fails, change the code and not the test.
func TestGeneratedValuesNeverChange(t *testing.T) {
	for action, want := range map[string]string{
		`randAlphaNum 12`:         "xbPsQyOnRT2T",
		`randAlpha 12`:            "mIzJsDYTiXXK",
		`randNumeric 4`:           "3198",
		`randAscii 12 | b64enc`:   "UHJxczQ6e2EiIyN0",
		`randBytes 9`:             "hZiNBLbrTsCo",
		`randInt 10 1000`:         "159",
		`uuidv4`:                  "3db5ef9b-467b-428c-be27-58729e8550f7",
		`shuffle "abcdefghij"`:    "bhdfcajgie",
		`encryptAES "key" "text"`: "sSe6KQPjnkCC35f66mdTqiLozz80L3nOMIvWQS+jVpA=",
		`htpasswd "u" "p"`:        "u:$2a$10$aLoyasXQLR/GClBkopvvZ.UwQ35Ziz61xCdEUC39HZsk77hVwV8oa",

		`genPrivateKey "ecdsa" | sha1sum`:   "7130104e1b7500bc587a7e579c7bacc5db858bc7",
		`genPrivateKey "ed25519" | sha1sum`: "a677eff7ab62f0ce398ecb849216e2a1a3211648",
		`(genCA "ca" 1) | toJson | sha1sum`: "95ae1ce5f1ef5730fd783688b03842fec03ca986",
	} {
		got := withTemplate(secret+"  a: {{ "+action+" | quote }}", "").withKey("k").render(t).field("stringData.a")
		if got != want {
			t.Errorf("%s = %q, want %q", action, got, want)
		}
	}
	got := withTemplate("a: {{ randAlpha 12 }}", "").withKey("k").render(t)
	if want := "BrgLCbUBGxNP"; got.field("a") != want || got.NeedsKey == nil {
		t.Errorf("a value outside a Secret = %q, want %q", got.field("a"), want)
	}
}

func TestPasswordsSurviveAnUpgrade(t *testing.T) {
	const entries = "  long: {{ randAlphaNum 16 }}\n  short: x{{ randAlphaNum 3 }}\n" +
		"  upper: {{ randAlpha 9 | upper }}\n"
	old := withTemplate(secret+entries, "").withKey("k").render(t)
	upgraded := map[string]string{
		"app/templates/moved.yaml": secret + "  added: {{ randAlphaNum 16 }}{{ randAlpha 9 | lower }}\n" + entries,
		"app/templates/pod.yaml":   `sum: {{ include (print .Template.BasePath "/moved.yaml") . | sha256sum }}`,
	}
	same, other := newFixture(upgraded, "").withKey("k").render(t), newFixture(upgraded, "").withKey("l").render(t)
	keyless := newFixture(upgraded, "").render(t)
	for _, key := range []string{"long", "short", "upper"} {
		field, digest := "stringData."+key, old.documents[0].Generated[key]
		if want := old.field(field); same.field(field) != want {
			t.Errorf("%s has changed from %q to %q", key, want, same.field(field))
		}
		if got := old.field(field); got == other.field(field) || got == keyless.field(field) {
			t.Errorf("%s does not depend on the key", key)
		}
		if digest == "" || digest != keyless.documents[0].Generated[key] {
			t.Errorf("the digest of %s has changed", key)
		}
	}
	longer := withTemplate(secret+"  long: {{ randAlphaNum 20 }}", "").render(t)
	if longer.documents[0].Generated["long"] == old.documents[0].Generated["long"] {
		t.Error("a longer password has the same digest")
	}
}

func TestKeyIsNeededOnlyForResultsInTheOutput(t *testing.T) {
	got, want := map[string]bool{}, map[string]bool{
		secret + "  a: {{ .Values.a | default (randAlphaNum 10) }}":             false,
		secret + "  a: {{ .Values.b | default (randAlphaNum 10) }}":             true,
		"metadata: {name: job-{{ randAlphaNum 5 | lower }}}":                    false,
		"{a: {{ randAlpha 9 }}, metadata: {annotations: {helm.sh/hook: test}}}": false,
		"a: {{ randAlpha 9 | sha1sum | trunc 6 }}":                              true,
	}
	for template := range want {
		got[template] = withTemplate(template, "a: mine").render(t).NeedsKey != nil
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

func TestGeneratedCertificatesAndHashesAreValid(t *testing.T) {
	got := withTemplate(secret+`{{ $ca := genCA "ca" 1 }}{{ $c := genSignedCert "db" nil (list "db.shop") 1 $ca }}
  ca: {{ quote $ca.Cert }}
  cert: {{ quote $c.Cert }}
  key: {{ quote $c.Key }}
  password: {{ $p := randAlphaNum 10 }}{{ $p }}
  hash: {{ bcrypt $p }}`, "").withKey("k").render(t)
	value := func(key string) []byte { return []byte(got.field("stringData." + key)) }
	pair, err := tls.X509KeyPair(value("cert"), value("key"))
	if err != nil {
		t.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(value("ca"))
	if _, err := pair.Leaf.Verify(x509.VerifyOptions{Roots: roots, DNSName: "db.shop"}); err != nil {
		t.Error(err)
	}
	if err := bcrypt.CompareHashAndPassword(value("hash"), value("password")); err != nil {
		t.Error(err)
	}
	if got, want := fmt.Sprintf("%.8x", sha256.Sum256(value("cert"))), "20b5b7b3f64bf780"; got != want {
		t.Errorf("the certificate has changed: its digest is %q, want %q", got, want)
	}
}
