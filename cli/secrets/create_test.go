package secrets

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/manifest/clusterkey"
)

func TestP11CreateEncryptsValuesWithThePublicKeyAlone(t *testing.T) {
	f, id := newKeyedFixture(t)
	f.input = password + "\r\n"
	f.must(f.create(Secret{Name: "db", Namespace: "shop", Literals: []string{"user=a=b"}, Prompts: []string{"pass"}}))
	f.expectReport("Wrote db.sops.yaml: Secret shop/db, with pass, user.")
	f.expectNoPassword()
	f.expectValues("db.sops.yaml", id, map[string]string{"user": "a=b", "pass": password})
	const readable = "apiVersion: v1\nkind: Secret\nmetadata:\n  name: db\n  namespace: shop\nstringData:\n  pass: ENC["
	if text := f.read("db.sops.yaml"); !strings.HasPrefix(text, readable) {
		t.Errorf("the manifest:\n%s", text)
	}
	f.expectRecipients(clusterkey.Path, id)
}

func TestCreatePreservesEveryValueAndName(t *testing.T) {
	f, id := newKeyedFixture(t)
	want := map[string]string{"true": "1", "y": "no", "1e3": "0x10", "sops": "null", "a_unencrypted": password}
	for i, value := range []string{
		"", " a ", "\n", "\n a\n\n", "a\r\nb", "\tb\n", "\x00\xff", "ü\u2028",
		"2026-01-02", "# a: [", "ENC[x]", "a \nb",
	} {
		want[fmt.Sprint("k", i)] = value
	}
	for key, value := range want {
		f.write("values/"+key, value)
	}
	f.must(f.create(Secret{Name: "123", Namespace: "no", Files: []string{"values"}}))
	f.expectValues("123.sops.yaml", id, want)
	if secret, _ := f.secret("123.sops.yaml", id); secret.Name != "123" || secret.Namespace != "no" {
		t.Errorf("metadata %+v", secret.ObjectMeta)
	}
	f.keyFile = id.file
	f.must(f.create(Secret{Name: "123", Literals: []string{"new=1"}, Overwrite: true}))
	want["new"] = "1"
	f.expectValues("123.sops.yaml", id, want)
}

func TestCreateReadsFilesAndEnvFiles(t *testing.T) {
	f, id := newKeyedFixture(t)
	f.write("in/ca.crt", "ca\n")
	f.write("in/app.env", "\ufeff# comment\r\nA=1\r\n\n  B=\"x y\"\nC=")
	f.must(f.create(Secret{Name: "db", Files: []string{"in/ca.crt", "b=in/ca.crt"}, EnvFiles: []string{"in/app.env"}}))
	f.expectReport("in/app.env is in the working tree, in plain text")
	want := map[string]string{"ca.crt": "ca\n", "b": "ca\n", "A": "1", "B": `"x y"`, "C": ""}
	f.expectValues("db.sops.yaml", id, want)
}

func TestCreateRegistrySecret(t *testing.T) {
	f, id := newKeyedFixture(t)
	f.input = password
	f.must(f.create(Secret{Name: "pull", Registry: "example.com:5000", Username: "ci"}))
	const want = `{"auths":{"example.com:5000":{"auth":"Y2k6aHVudGVyMg==","password":"hunter2","username":"ci"}}}`
	secret, got := f.secret("pull.sops.yaml", id)
	if secret.Type != corev1.SecretTypeDockerConfigJson || got[".dockerconfigjson"] != want {
		t.Errorf("type %s, values %v", secret.Type, got)
	}
}

// newCertificate returns a certificate that has expired, and its key.
func (f *fixture) newCertificate() (certificate, key string) {
	public, private, err := ed25519.GenerateKey(nil)
	f.must(err)
	der, err := x509.CreateCertificate(rand.Reader, &x509.Certificate{}, &x509.Certificate{}, public, private)
	f.must(err)
	keyDER, err := x509.MarshalPKCS8PrivateKey(private)
	f.must(err)
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})),
		string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: keyDER}))
}

func TestCreateChecksThatACertificateMatchesItsKey(t *testing.T) {
	f, id := newKeyedFixture(t)
	certificate, key := f.newCertificate()
	_, otherKey := f.newCertificate()
	f.write("crt", certificate)
	f.write("key", key)
	f.write("other", otherKey)
	f.write("both", key+certificate)
	for want, files := range map[string][2]string{
		"does not match":     {"crt", "other"},
		"--tls-key FILE":     {"crt", ""},
		"has no certificate": {"key", "crt"},
	} {
		s := Secret{Name: "web", Certificate: files[0], CertificateKey: files[1]}
		f.expectError(want, func() error { return f.create(s) })
	}
	for _, files := range [][2]string{{"crt", "key"}, {"both", ""}} {
		f.must(f.create(Secret{Name: files[0], Certificate: files[0], CertificateKey: files[1]}))
		f.expectReport("the certificate expired")
		f.expectValues(files[0]+".sops.yaml", id, map[string]string{"tls.crt": certificate, "tls.key": key})
		if secret, _ := f.secret(files[0]+".sops.yaml", id); secret.Type != corev1.SecretTypeTLS {
			t.Errorf("type %q", secret.Type)
		}
	}
}

func TestP11CreateRejectsInvalidInputWithoutRepeatingIt(t *testing.T) {
	f, _ := newKeyedFixture(t)
	f.write("bad.env", "A=1\n"+password+"\n")
	f.write("large", strings.Repeat("a", corev1.MaxSecretSize+1))
	one := []string{"a=" + password}
	for want, s := range map[string]Secret{
		"NAME must":               {Name: "../" + password, Literals: one},
		"--namespace must":        {Name: "db", Namespace: "a.b", Literals: one},
		"must end in .yaml":       {Name: "db", File: "db.txt", Literals: one},
		"has no values":           {Name: "db"},
		"expected KEY=VALUE":      literals(password),
		"replace ... with":        literals("a=..."),
		"a key must":              literals(password + " x=1"),
		"a is given twice":        literals("a=1", "a="+password),
		"bad.env:2":               {Name: "db", EnvFiles: []string{"bad.env"}},
		"read missing":            {Name: "db", Files: []string{"missing"}},
		"larger than 1 MiB":       {Name: "db", Files: []string{"large"}},
		"the input is empty":      {Name: "db", Prompts: []string{"a"}},
		"only one value":          {Name: "db", Prompts: []string{"a", "b"}},
		"needs --docker-username": {Name: "db", Registry: "example.com"},
		"need --docker-registry":  {Name: "db", Password: password},
		"must be a host":          {Name: "db", Registry: "a:" + password + "@example.com", Username: "a"},
		"needs --tls":             {Name: "db", CertificateKey: "key"},
		"has one type":            {Name: "db", Certificate: "crt", Type: "Opaque"},
	} {
		f.expectError(want, func() error { return f.create(s) })
	}
}

func overwrite(pairs ...string) Secret { return Secret{Name: "db", Literals: pairs, Overwrite: true} }

func TestOverwriteRotatesAPasswordWithThePublicKeyAlone(t *testing.T) {
	f, id := newKeyedFixture(t)
	f.write("db.sops.yaml", "apiVersion: v1\nkind: Secret\nmetadata: {name: db, namespace: shop, labels: {a: b}}\n"+
		"type: kubernetes.io/basic-auth\ndata: {password: b2xk}\n")
	f.must(f.workspace().Encrypt([]string{"db.sops.yaml"}, ""))
	f.expectError("add --overwrite", func() error { return f.create(literals("password=" + password)) })
	f.must(f.create(overwrite("password=" + password)))
	f.expectNoPassword()
	secret, got := f.secret("db.sops.yaml", id)
	if got["password"] != password || secret.Labels["a"] != "b" || secret.Namespace != "shop" || secret.Type == "" {
		t.Errorf("the Secret: %+v", secret)
	}
	other := overwrite("password=1")
	other.Namespace = "other"
	f.expectError("does not declare Secret other/db", func() error { return f.create(other) })
}

func TestOverwriteNeverDropsOtherValues(t *testing.T) {
	f, id := newKeyedFixture(t)
	f.must(f.create(literals("password=old", "user=app")))
	user := f.parse("db.sops.yaml").Values[1].Ciphertext
	f.expectError("other values (user) needs the", func() error { return f.create(overwrite("password=1")) })
	f.keyFile = id.file
	f.must(f.create(overwrite("password=new")))
	f.expectValues("db.sops.yaml", id, map[string]string{"password": "new", "user": "app"})
	if !strings.Contains(f.read("db.sops.yaml"), user) {
		t.Error("an unchanged value has a new ciphertext")
	}
}

func TestOverwriteNeverDropsOtherEncryptedContent(t *testing.T) {
	const db = "apiVersion: v1\nkind: Secret\nmetadata: {name: db}\nstringData:\n"
	for _, text := range []string{
		db + "  a: b\n---\napiVersion: v1\nkind: ConfigMap\nmetadata: {name: db}\ndata: {a: keep}\n",
		db + "  # keep\n  a: b\n",
	} {
		f, id := newKeyedFixture(t)
		f.write("db.sops.yaml", text)
		f.must(f.workspace().Encrypt([]string{"db.sops.yaml"}, ""))
		f.expectError("other encrypted content", func() error { return f.create(overwrite("a=new")) })
		f.keyFile = id.file
		f.must(f.create(overwrite("a=new")))
		if got := f.decrypt("db.sops.yaml", id); !strings.Contains(got, "keep") || !strings.Contains(got, "a: new") {
			t.Errorf("the plaintext:\n%s", got)
		}
	}
}

func TestCreateSaysWhereAManifestMustBeListed(t *testing.T) {
	f, _ := newKeyedFixture(t)
	f.write("prod/mainstay.yaml", "")
	f.write("apps/kustomization.yaml", "resources: []\n")
	f.must(f.create(Secret{Name: "db", Literals: []string{"a=b"}, File: "apps/new/db.yaml"}))
	f.expectReport("Add new/db.yaml to resources in apps/kustomization.yaml.")
	f.must(f.create(literals("a=b")))
	f.expectReport("The cluster starts at prod. Unless an application deploys this directory")
}

func TestCreateHidesDoubledDollarsFromPostBuild(t *testing.T) {
	f, id := newKeyedFixture(t)
	f.must(f.create(literals("password=pa$$word")))
	if secret, _ := f.secret("db.sops.yaml", id); string(secret.Data["password"]) != "pa$$word" {
		t.Errorf("data is %q, and stringData %q", secret.Data, secret.StringData)
	}
}
