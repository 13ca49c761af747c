package cli

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/mainstay-cluster/mainstay/apiserver"
	"github.com/mainstay-cluster/mainstay/cli/client"
	"github.com/mainstay-cluster/mainstay/cli/clitest"
	"github.com/mainstay-cluster/mainstay/cli/status"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/test/testport"
)

func TestStatusWithoutQuorumShowsLocalState(t *testing.T) {
	c := startWith(t, func(cfg *apiserver.Config) {
		hadQuorum := false
		cfg.ReadIndex = func(context.Context) error {
			if !hadQuorum { // the server has been up to date once
				hadQuorum = true
				return nil
			}
			return errors.New("no quorum")
		}
		cfg.Members = func(context.Context) (any, error) { return clitest.ServersReached(true, false, false), nil }
	}, clitest.ClusterAt(commit1, commit1[:12]), clitest.Revision(commit1, 1, object.RevisionConverged))
	got := c.run(t, "status")
	for _, want := range []string{
		"no quorum: 1 of 3 servers are reachable, 2 are required: restart s2 (10.0.0.2:7443) or s3 (10.0.0.3:7443)",
		"1111111 Change 11",
	} {
		if got.code != 1 || !strings.Contains(got.out, want) {
			t.Errorf("code %d, want 1 and %q in:\n%s%s", got.code, want, got.out, got.err)
		}
	}
	var s status.Status
	if err := json.Unmarshal([]byte(c.run(t, "status", "-o", "json").out), &s); err != nil {
		t.Fatal(err)
	}
	if s.NoQuorum == "" || s.Converged || len(s.Servers) != 3 {
		t.Errorf("got %+v", s)
	}
}

// severalServers writes a kubeconfig like that of a multi-server cluster. The current context is the first server.
func severalServers(t *testing.T, servers ...*httptest.Server) string {
	t.Helper()
	certificate := servers[len(servers)-1].Certificate().Raw // all test servers share it
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate})
	var clusters []string
	for i, s := range servers {
		clusters = append(clusters, fmt.Sprintf("{name: c%d, cluster: {server: %q, certificate-authority-data: %s}}",
			i, s.URL, base64.StdEncoding.EncodeToString(ca)))
	}
	path := filepath.Join(t.TempDir(), "kubeconfig")
	text := fmt.Sprintf("apiVersion: v1\nkind: Config\nclusters: [%s]\nusers: [{name: u, user: {token: %q}}]\n"+
		"contexts: [{name: x, context: {cluster: c0, user: u}}]\ncurrent-context: x\n",
		strings.Join(clusters, ", "), testToken)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestClientFailsOverToReachableServer(t *testing.T) {
	var asked atomic.Int32
	busy := testport.NewTLSServer(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		asked.Add(1)
		w.WriteHeader(http.StatusServiceUnavailable)
	}))
	good := testport.NewTLSServer(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"metadata":{"resourceVersion":"7"},"items":[]}`)
	}))
	dead := testport.NewTLSServer(t, nil)
	dead.Close()
	c, err := (&client.Connection{Kubeconfig: severalServers(t, dead, busy, good)}).Open()
	if err != nil {
		t.Fatal(err)
	}
	for range 3 {
		if _, version, err := client.List[*object.Revision](t.Context(), c, "", nil); err != nil || version != "7" {
			t.Fatalf("%q, %v", version, err)
		}
	}
	if n := asked.Load(); n != 1 {
		t.Errorf("the busy server got %d requests, want only the first", n)
	}
	good.Close()
	_, _, err = client.List[*object.Revision](t.Context(), c, "", nil)
	if !client.HasCode(err, http.StatusServiceUnavailable) || strings.Contains(err.Error(), "unreachable") {
		t.Errorf("if only the busy server responds: %v", err)
	}
	busy.Close()
	_, _, err = client.List[*object.Revision](t.Context(), c, "", nil)
	if err == nil || !strings.Contains(err.Error(), "The cluster's other servers are also unreachable") {
		t.Errorf("if no server responds: %v", err)
	}
}
