package secrets

import (
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/internal/sops"
)

const plainSecret = "apiVersion: v1\nkind: Secret\nmetadata:\n  name: db\nstringData:\n  password: " + password + "\n"

func TestP11EncryptHidesEveryKindOfFile(t *testing.T) {
	f := newFixture(t)
	id := f.newIdentity()
	f.write(sopsConfigFile, "creation_rules: [{encrypted_regex: ^(data|stringData)$, age: "+id.public+"}]")
	files := map[string]string{
		"mixed.yaml":  "apiVersion: v1\nkind: Service\nmetadata:\n  name: web\n---\n" + plainSecret,
		"app.env":     "# " + password + "\nPASSWORD=" + password + "\n",
		"config.yaml": "db:\n  password: " + password + "\n",
		"config.json": "{\n  \"password\": \"" + password + "\"\n}\n",
		"config.ini":  "[db]\npassword = " + password + "\n",
		"exact.yaml":  "version: 1.10\n\npassword: " + password + "\n",
		".env.prod":   "PASSWORD=" + password + "\n",
		"keystore":    "\x00\xff" + password,
	}
	for name, text := range files {
		f.write(name, text)
	}
	f.must(os.Chmod("app.env", 0o640))
	names := slices.Collect(maps.Keys(files))
	f.must(f.workspace().Encrypt(append(names, "./app.env"), ""))
	f.expectReport("Git's history still has them")
	f.expectReport("even one to Service web")
	f.expectNoPassword()
	for name, want := range files {
		if got := f.decrypt(name, id); got != want {
			t.Errorf("%s decrypts to %q, want %q", name, got, want)
		}
	}
	if f.parse("config.yaml").Format != sops.YAML || f.parse(".env.prod").Format != sops.Dotenv {
		t.Error("a file's keys are not readable")
	}
	if info, err := os.Stat("app.env"); err != nil || info.Mode().Perm() != 0o640 {
		t.Errorf("app.env: %v, error %v", info.Mode(), err)
	}
	before := f.files(f.root)
	f.must(f.workspace().Encrypt(names, ""))
	if !maps.Equal(before, f.files(f.root)) {
		t.Error("encrypting again has changed a file")
	}
}

func TestEncryptChangesAllFilesOrNone(t *testing.T) {
	f, id := newKeyedFixture(t)
	f.write("good.yaml", plainSecret)
	const annotation = "  annotations: {kubectl.kubernetes.io/last-applied-configuration: " + password + "}\n"
	for _, tc := range []struct{ name, text, want string }{
		{"z.yaml", "apiVersion: v1\nkind: Service\nmetadata: {name: web}\n", "nothing to encrypt"},
		{"z.yaml", "a: b\nc: *" + password + "\n", "z.yaml"},
		{"z.yaml", plainSecret + "  port: 5432\n", "z.yaml:7: stringData.port must be a string"},
		{"z.yaml", strings.Replace(plainSecret, "stringData", "data", 1), "data.password is not base64"},
		{"z.yaml", strings.Replace(plainSecret, "  name:", annotation+"  name:", 1), "z.yaml:4: remove the annotation"},
		{"z.yaml", "apiVersion: v1\nkind: ConfigMap\ndata: {a: 2024-01-01}\n", "z.yaml:3: encryption would change"},
		{"z.json", "{\n\t\"id\": 12345678901234567891\n}\n", "z.json:2: encryption would change"},
		{"z.env", password, "z.env:1"},
		{"z/kustomization.yaml", "resources: [a]\n", "must stay readable"},
		{"z.key", "# a key\n" + id.private, "this is an age key"},
	} {
		f.write(tc.name, tc.text)
		f.expectError(tc.want, func() error { return f.workspace().Encrypt([]string{"good.yaml", tc.name}, "") })
	}
}

func TestEncryptWarnsOfValuesThatTheRuleSkips(t *testing.T) {
	f := newFixture(t)
	f.write(sopsConfigFile, "creation_rules: [{encrypted_regex: ^password$, age: "+f.newIdentity().public+"}]")
	f.write("db.yaml", plainSecret+"  token: abc\n")
	f.must(f.workspace().Encrypt([]string{"db.yaml"}, ""))
	f.expectReport("in plain text: stringData.token\n")
}

func TestWriteFilesReplacesNothingIfOneFails(t *testing.T) {
	f := newFixture(t)
	f.write("a", "old")
	f.expectError("write a/b", func() error {
		return WriteFiles(map[string][]byte{resolve("a"): []byte("new"), resolve("a/b"): nil})
	})
}
