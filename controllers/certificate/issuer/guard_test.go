package issuer

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/mainstay-cluster/mainstay/controllers/certificate/acme"
	"github.com/mainstay-cluster/mainstay/internal/netguard"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

func TestRequestsToTheCAFollowTheRule(t *testing.T) {
	ca := httptest.NewServer(http.NotFoundHandler())
	defer ca.Close()
	for scope, want := range map[netguard.Scope]error{netguard.Anywhere: nil, netguard.Public: netguard.ErrNotAllowed} {
		m := &manager{}
		m.CANetwork = func(*object.CertificatesSpec) netguard.Rule { return netguard.Rule{Scope: scope} }
		s := (&implied{settings: &object.CertificatesSpec{}}).signerAt(ca.URL)
		response, err := m.client(t.Context(), s).(*acme.Client).HTTP.Get(ca.URL)
		if err == nil {
			response.Body.Close()
		}
		if !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
	}
}
