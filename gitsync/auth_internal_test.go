package gitsync

import (
	"testing"

	"github.com/mainstay-cluster/mainstay/internal/redact"
)

func TestTokenGetsTheNameThatItsHostExpects(t *testing.T) {
	for _, tc := range []struct{ host, user, token, want string }{
		{"example.com", "", "t", "git t"},
		{"bitbucket.org", "", "t", "x-token-auth t"},
		{"bitbucket.org", "", "ada:t", "ada t"},
		{"example.com", "ada", "ada:t", "ada t"},
		{"example.com", "ada", "pass:word", "ada pass:word"},
	} {
		own := location{kind: transportHTTP, host: tc.host, user: tc.user}
		data := Config{Token: redact.NewSecret(tc.token)}.credentialData(own)
		if got := string(data["username"]) + " " + string(data["password"]); got != tc.want {
			t.Errorf("%+v: got %q", tc, got)
		}
	}
}
