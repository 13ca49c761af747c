package acme

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/mainstay-cluster/mainstay/internal/netguard"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

func TestRequestsToTheCAFollowTheRule(t *testing.T) {
	ca := httptest.NewServer(http.NotFoundHandler())
	defer ca.Close()
	for scope, want := range map[netguard.Scope]error{netguard.Anywhere: nil, netguard.Public: netguard.ErrNotAllowed} {
		client := http.Client{Transport: guardedTransport{
			Store:   statetest.New(t),
			Network: func(*object.CertificatesSpec) netguard.Rule { return netguard.Rule{Scope: scope} },
		}}
		response, err := client.Get(ca.URL)
		if err == nil {
			response.Body.Close()
		}
		if !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
	}
}
