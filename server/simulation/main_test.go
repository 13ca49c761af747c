package simulation

import (
	"net/http"
	"testing"

	"github.com/mainstay-cluster/mainstay/test/servertest"
)

func TestMain(m *testing.M) {
	http.DefaultTransport.(*http.Transport).RegisterProtocol("http", roundTripper(serveGitHosts))
	servertest.Main(m)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
