package gitclient

import (
	"net/http"
	"net/url"
	"testing"
)

func TestP11CredentialsGoOnlyToTheirOrigin(t *testing.T) {
	for _, tc := range []struct {
		origin, to string
		want       bool
	}{
		{"https://git.test/a", "https://GIT.test/b", true},
		{"http://git.test/a", "https://git.test/a", true},
		{"https://git.test/a", "http://git.test/a", false},
		{"https://git.test/a", "https://git.test:8443/a", false},
		{"https://git.test/a", "https://sub.git.test/a", false},
		{"http://git.test:3000/a", "https://git.test:3000/a", false},
	} {
		origin, _ := url.Parse(tc.origin)
		to, _ := url.Parse(tc.to)
		if got := mayGetCredentials(origin, to); got != tc.want {
			t.Errorf("%+v: got %v", tc, got)
		}
	}
}

func TestRedirectFromHTTPSToHTTPIsRefused(t *testing.T) {
	first, _ := http.NewRequest(http.MethodGet, "https://git.test/a/info/refs", nil)
	next, _ := http.NewRequest(http.MethodGet, "http://git.test/a/info/refs", nil)
	if checkRedirect(next, []*http.Request{first}) == nil {
		t.Error("the redirect is followed")
	}
}
