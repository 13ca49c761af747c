package verify_test

import (
	"crypto/rand"
	"regexp"
	"strings"
	"testing"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/hiddeco/sshsig"
	"golang.org/x/crypto/ssh"

	"github.com/mainstay-cluster/mainstay/gitsync/verify"
	"github.com/mainstay-cluster/mainstay/gitsync/verify/verifytest"
)

// fixtures are the commits that Git signed, with their verdicts.
var fixtures = map[string]string{
	"ssh-ed25519":        "by ed25519@example.com",
	"ssh-ecdsa":          "by ecdsa@example.com",
	"ssh-rsa":            "by rsa@example.com",
	"ssh-certificate":    "by user@example.com", // the certificate has expired since
	"pgp-primary":        "by primary <primary@example.com>",
	"pgp-subkey":         "by subkey <subkey@example.com>",
	"pgp-expired":        "by expired <expired@example.com>",
	"pgp-renewed":        "by renewed <renewed@example.com>",
	"pgp-late":           "which had expired at the signature's date",
	"pgp-revoked":        "which is revoked",
	"pgp-revoked-subkey": "which is revoked",
	"pgp-unknown":        "which is not in the --signers file",
	"pgp-sha1":           "with SHA-1, which is too weak",
}

func TestSignaturesOfRealTools(t *testing.T) {
	signers := parse(t, fixture(t, "signers"))
	for name, want := range fixtures {
		t.Run(name, func(t *testing.T) {
			raw := fixture(t, name+".commit")
			expectVerdict(t, verdictOf(t, signers, raw), want)
			if strings.HasPrefix(want, "by ") {
				changed := strings.Replace(raw, "Caf", "Bar", 1)
				expectVerdict(t, verdictOf(t, signers, changed), "does not match its signature by")
			}
		})
	}
}

func TestSignersFileMayHaveWindowsLineEnds(t *testing.T) {
	signers := parse(t, strings.ReplaceAll(fixture(t, "signers"), "\n", "\r\n"))
	for _, name := range []string{"ssh-rsa", "pgp-subkey"} {
		expectVerdict(t, verdictOf(t, signers, fixture(t, name+".commit")), fixtures[name])
	}
}

var signatureHeader = regexp.MustCompile(`gpgsig -----.*\n( .*\n)+`)

func TestWrongSignaturesAreRejected(t *testing.T) {
	r := newRepo(t)
	unsigned := r.text(nobody, files{"a": "1"}, r.commit(ada, nil))
	signed := ada.Sign(unsigned)
	header := signatureHeader.FindString(signed)
	before := func(text, insert string) string { return strings.Replace(unsigned, text, insert+text, 1) }
	withHeaders := func(headers string) string { return before("\ncommit 2", headers) }
	pgp := fixture(t, "pgp-primary.commit")
	pgpHeader := signatureHeader.FindString(pgp)
	signers := parse(t, fixture(t, "signers")+string(ada)+" "+ada.Public())
	for name, tc := range map[string]struct{ raw, want string }{
		"intact":          {withHeaders(header), "by ada@example.com"},
		"unsigned":        {unsigned, "the commit is not signed"},
		"in the message":  {unsigned + header, "the commit is not signed"},
		"unknown key":     {stranger.Sign(unsigned), stranger.Fingerprint() + ", which is not in the --signers file"},
		"other commit":    {withHeaders(signatureHeader.FindString(r.text(ada, nil))), "does not match"},
		"other namespace": {verifytest.SignWith(ada.Signer(), "file", unsigned), "does not match"},
		"added header":    {withHeaders(header + "extra header\n"), "does not match"},
		"repeated header": {withHeaders("author B <b@c> 1 +0000\n" + header), "does not match"},
		"hidden parent":   {before("parent ", header), "malformed signature"},
		"two headers":     {withHeaders(header + header), "more than one signature"},
		"also SHA-256":    {withHeaders(header + "gpgsig-sha256" + header[6:]), "more than one signature"},
		"two blocks":      {strings.Replace(pgp, pgpHeader, pgpHeader+pgpHeader[6:], 1), "more than one signature"},
		"X.509":           {withHeaders("gpgsig -----BEGIN SIGNED MESSAGE-----\n"), "neither SSH nor OpenPGP"},
		"empty SSH":       {withHeaders("gpgsig -----BEGIN SSH SIGNATURE-----\n"), "malformed signature"},
		"empty OpenPGP":   {withHeaders("gpgsig -----BEGIN PGP SIGNATURE-----\n"), "malformed signature"},
		"huge message":    {ada.Sign(unsigned + strings.Repeat("\x1b\xff", 1<<19)), "by ada@example.com"},
	} {
		t.Run(name, func(t *testing.T) { expectVerdict(t, verdictOf(t, signers, tc.raw), tc.want) })
	}
}

func TestSSHSignatureWithSHA1IsRejected(t *testing.T) {
	raw := fixture(t, "ssh-rsa.commit")
	header := signatureHeader.FindString(raw)
	sig, err := sshsig.Unarmor([]byte(strings.ReplaceAll(strings.TrimPrefix(header, "gpgsig "), "\n ", "\n")))
	if err != nil {
		t.Fatal(err)
	}
	sig.Signature.Format = ssh.KeyAlgoRSA
	armored := strings.TrimSpace(string(sshsig.Armor(sig)))
	raw = strings.Replace(raw, header, "gpgsig "+strings.ReplaceAll(armored, "\n", "\n ")+"\n", 1)
	expectVerdict(t, verdictOf(t, parse(t, fixture(t, "signers")), raw), "SHA-1")
}

func TestAllowedSignersOptions(t *testing.T) {
	raw := newRepo(t).text(ada, nil) // one second after june2020
	for fields, want := range map[string]string{
		`a@b,c@d`:                          "by a@b,c@d",
		`"Ada Lovelace"`:                   "by Ada Lovelace",
		`a NAMESPACES="file,g?t"`:          "by a",
		`a namespaces="file"`:              "not allowed to sign in the namespace git",
		`a namespaces="*,!git"`:            "not allowed to sign in the namespace git",
		`a valid-after="20200601120001Z"`:  "by a",
		`a valid-after="20200601120002Z"`:  "not yet valid",
		`a valid-before="20200601120001Z"`: "by a",
		`a valid-before="202006011200Z"`:   "had expired",
		`a valid-before="20200501"`:        "had expired",
		`a valid-after="20200101",namespaces="git",valid-before="20210101"`: "by a",
		`a cert-authority`: "not in the --signers file",
		`old valid-before="20190101" ` + ada.Public() + `new`: "by new",
	} {
		t.Run(fields, func(t *testing.T) {
			expectVerdict(t, verdictOf(t, parse(t, fields+" "+ada.Public()), raw), want)
		})
	}
}

func TestSSHCertificates(t *testing.T) {
	const ca verifytest.Key = "ca"
	signers := parse(t, "*@example.com,!root@* cert-authority "+ca.Public()+string(bob)+" "+bob.Public())
	for name, tc := range map[string]struct {
		issuer verifytest.Key
		edit   func(*ssh.Certificate)
		want   string
	}{
		"valid":    {ca, func(*ssh.Certificate) {}, "by ada@example.com"},
		"not a CA": {bob, func(*ssh.Certificate) {}, "not in the --signers file"},
		"expired":  {ca, func(c *ssh.Certificate) { c.ValidBefore = june2020 }, "no valid certificate"},
		"host":     {ca, func(c *ssh.Certificate) { c.CertType = ssh.HostCert }, "no user certificate"},
		"negated": {
			ca, func(c *ssh.Certificate) { c.ValidPrincipals = []string{"root@example.com"} }, "no user certificate",
		},
		"forged": {
			stranger, func(c *ssh.Certificate) { c.SignatureKey = ca.Signer().PublicKey() }, "no valid certificate",
		},
	} {
		t.Run(name, func(t *testing.T) {
			cert := &ssh.Certificate{
				Key:             ada.Signer().PublicKey(),
				CertType:        ssh.UserCert,
				ValidPrincipals: []string{"other", string(ada)},
				ValidBefore:     ssh.CertTimeInfinity,
			}
			tc.edit(cert)
			if err := cert.SignCert(rand.Reader, tc.issuer.Signer()); err != nil {
				t.Fatal(err)
			}
			tc.edit(cert) // SignCert has set SignatureKey
			signer, err := ssh.NewCertSigner(cert, ada.Signer())
			if err != nil {
				t.Fatal(err)
			}
			raw := verifytest.SignWith(signer, "git", newRepo(t).text(nobody, nil))
			expectVerdict(t, verdictOf(t, signers, raw), tc.want)
		})
	}
}

func TestP9InvalidSignersFileIsRefusedWithItsLine(t *testing.T) {
	all := fixture(t, "signers")
	const begin, end = "-----BEGIN PGP PUBLIC KEY BLOCK-----\n", "-----END PGP PUBLIC KEY BLOCK-----\n"
	block := all[strings.Index(all, begin) : strings.Index(all, end)+len(end)]
	key := ada.Public()
	for text, want := range map[string]string{
		"":                                "signers contains no keys",
		key:                               "signers:2: expected PRINCIPALS",
		"a ssh-ed25519 AAAA":              "signers:2: expected PRINCIPALS",
		"AGE-SECRET-KEY-1SECRET":          "signers:2: expected PRINCIPALS",
		"a no-touch-required " + key:      "signers:2: unsupported option",
		`a cert-authority="no" ` + key:    "signers:2: unsupported option",
		`a valid-after="2020-1-1" ` + key: "signers:2: invalid time",
		`a namespaces="a",namespaces="git" ` + key:                "signers:2: option namespaces is given twice",
		`a valid-after="20210101",valid-before="20200101" ` + key: "signers:2: valid-before must be later",
		"-----BEGIN PGP PRIVATE KEY BLOCK-----\nSECRET":           "signers:2: not an OpenPGP public key",
		begin:                    "signers:2: the OpenPGP key has no END line",
		begin + block:            "signers:2: the OpenPGP key has no END line",
		begin + "\nAAAA\n" + end: "signers:2: cannot read the OpenPGP key",
		begin + "\n" + end:       "signers:2: cannot read the OpenPGP key",
		block + block:            "is listed twice",
		block + "nonsense":       "signers:11: expected PRINCIPALS",
	} {
		_, err := verify.Parse("# comment\n" + text)
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "SECRET") {
			t.Errorf("%q: error = %v, want %q", text, err, want)
		}
	}
}

// No file and no commit causes a panic, and only what a trusted key has signed is trusted.
func FuzzSignersAndCommit(f *testing.F) {
	all := fixture(f, "signers")
	signers := parse(f, all)
	for name := range fixtures {
		f.Add(all, fixture(f, name+".commit"))
	}
	f.Add(`"a b",c namespaces="git,!x",valid-after="20200101Z" `+ada.Public(), newRepo(f).text(ada, nil))
	headers, message, _ := strings.Cut(fixture(f, "ssh-rsa.commit"), "\n\n") // all fixtures have this tree and message
	tree, _, _ := strings.Cut(headers, "\n")
	f.Fuzz(func(t *testing.T, file, raw string) {
		r := newRepo(t)
		head := r.add(plumbing.CommitObject, raw)
		if fuzzed, err := verify.Parse(file); err == nil {
			_, _ = fuzzed.Head(t.Context(), r.objects, head)
		}
		_, err := signers.Head(t.Context(), r.objects, head)
		if err == nil && !(strings.HasPrefix(raw, tree+"\n") && strings.HasSuffix(raw, "\n\n"+message)) {
			t.Errorf("trusted: %q", raw)
		}
	})
}
