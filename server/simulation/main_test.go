package simulation

import (
	"flag"
	"net/http"
	"os"
	"slices"
	"testing"

	"github.com/mainstay-cluster/mainstay/test/servertest"
)

func TestMain(m *testing.M) {
	http.DefaultTransport.(*http.Transport).RegisterProtocol("http", roundTripper(serveGitHosts))
	if slices.Contains(os.Args, "-test.short=true") {
		// The random lives use the same features as the scripted simulations, in a tenth of the time.
		if err := flag.Set("test.run", "^TestRandomLives"); err != nil { // -run overrides it
			panic(err)
		}
	}
	servertest.Main(m)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
