package server

import (
	"crypto/tls"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/apiserver/agentproxy"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/test/servertest"
)

func TestAgentMetricsAcceptUserTokens(t *testing.T) {
	t.Parallel()
	s := newFixture(t, map[string]string{"web.yaml": web})
	running, _ := s.startUp(t)
	until(t, running, "3 Pods run", servertest.Converged(3))
	until(t, running, "users can be stored", knowsUsers)
	ada, _ := s.newUser(t, "ada")
	address, err := agentproxy.AgentAddress(running.store.View(), "n1")
	if err != nil {
		t.Fatal(err)
	}
	// As in Prometheus' examples: a node's certificate has its name, not its address.
	transport := &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}
	defer transport.CloseIdleConnections()
	check := func(path, token string, wantCode int, want string) {
		t.Helper()
		req, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, "https://"+address+path, nil)
		req.Header.Set("Authorization", token)
		resp, err := transport.RoundTrip(req)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		if body, _ := io.ReadAll(resp.Body); resp.StatusCode != wantCode || !strings.Contains(string(body), want) {
			t.Errorf("%s: %s %.300s, want %d and %q", path, resp.Status, body, wantCode, want)
		}
	}
	check(nodeproto.PathMetrics, "Bearer "+ada.BearerToken, http.StatusOK, "mainstay_node_actions_total")
	if _, err := s.admin().RevokeUser(t.Context(), "ada"); err != nil {
		t.Fatal(err)
	}
	for _, path := range nodeproto.MetricsPaths() {
		check(path, "", http.StatusUnauthorized, "")
		check(path, "Bearer "+ada.BearerToken, http.StatusUnauthorized, `"reason":"Unauthorized"`)
	}
}
