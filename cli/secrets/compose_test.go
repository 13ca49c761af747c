package secrets

import (
	"strings"
	"testing"
)

func TestEncryptKeysLeavesTheOthersEditable(t *testing.T) {
	f, id := newKeyedFixture(t)
	f.write("compose.yaml", "services: {web: {image: web}}\n")
	f.write(".env", "TAG=1\nPASSWORD="+password+"\nOLD_PASSWORD=a$b\n")
	encrypt := func(path, keys string) func() error {
		return func() error { return f.workspace().Encrypt([]string{path}, keys) }
	}
	f.expectError("must stay readable", encrypt("compose.yaml", ""))
	f.expectError("none matches --keys", encrypt(".env", "TOKEN"))
	f.must(encrypt(".env", "PASSWORD")())
	f.expectReport("OLD_PASSWORD in .env: an encrypted value cannot use variables")
	f.expectNoPassword()
	f.write(".env", strings.Replace(f.read(".env"), "TAG=1\n", "TAG=2\n", 1))
	if got := f.decrypt(".env", id); !strings.HasPrefix(got, "TAG=2\nPASSWORD="+password) {
		t.Errorf(".env decrypts to %q", got)
	}
}
