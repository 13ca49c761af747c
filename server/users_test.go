package server

import (
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/mainstay-cluster/mainstay/api"
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/server/kubeconfig"
	"github.com/mainstay-cluster/mainstay/server/users"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// newUser creates a user who may read everything, and returns the client configuration from their kubeconfig.
func (s *site) newUser(t *testing.T, name string) (config *rest.Config, file string) {
	t.Helper()
	wanted := users.Wanted{Name: name, Groups: []string{api.GroupViewers}, TTL: time.Hour}
	user, err := s.admin().CreateUser(t.Context(), wanted, "shop")
	if err != nil {
		t.Fatal(err)
	}
	if config, err = clientcmd.RESTConfigFromKubeConfig(user.Kubeconfig); err != nil {
		t.Fatal(err)
	}
	return config, string(user.Kubeconfig)
}

// readAs requests ConfigMaps from a server, checks the status, and returns the body.
func readAs(t *testing.T, config *rest.Config, s *server, query string, want int) io.Reader {
	t.Helper()
	transport, err := rest.TransportFor(config)
	if err != nil {
		t.Fatal(err)
	}
	resp, err := (&http.Client{Transport: transport, Timeout: hung}).Get("https://" + s.reachable + configMaps + query)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { resp.Body.Close() })
	if resp.StatusCode != want {
		t.Fatalf("%s answers %s, want %d", s.peers.ID, resp.Status, want)
	}
	return resp.Body
}

func knowsUsers(r state.Reader) bool { return tables.Level(r) == object.Level }

func TestAUserIsCreatedAndRevokedOnEveryServer(t *testing.T) {
	c := newTrio(t, map[string]string{"web.yaml": web})
	leader, others := c.followers(t)
	until(t, c.servers[leader], "users can be stored", knowsUsers)
	ada, file := c.sites[others[0]].newUser(t, "ada")
	grace, _ := c.sites[leader].newUser(t, "grace")
	var watches []io.Reader
	for i, s := range c.servers {
		if !strings.Contains(file, "https://"+c.sites[i].at) || !strings.Contains(file, "namespace: shop") {
			t.Errorf("the kubeconfig lacks %s or the namespace", c.sites[i].at)
		}
		watches = append(watches, readAs(t, ada, s, "?watch=true", http.StatusOK))
	}
	if err := c.servers[leader].raft.TransferLeadership(t.Context(), c.sites[others[1]].name); err != nil {
		t.Fatal(err)
	}
	c.leader(t, leader)
	if count, err := c.sites[others[0]].admin().RevokeUser(t.Context(), "ada"); count != 1 || err != nil {
		t.Fatalf("revoked %d tokens: %v", count, err)
	}
	again, _ := c.sites[leader].newUser(t, "ada")
	for i, s := range c.servers {
		readAs(t, ada, s, "", http.StatusUnauthorized)
		readAs(t, grace, s, "", http.StatusOK)
		readAs(t, again, s, "", http.StatusOK)
		if end, err := io.ReadAll(watches[i]); err != nil || !strings.Contains(string(end), "revoked") {
			t.Errorf("the watch on %s ended with %q, %v", s.peers.ID, end, err)
		}
	}
	if list, err := c.sites[others[0]].admin().Users(t.Context()); err != nil || len(list) != 2 {
		t.Errorf("users = %+v, %v", list, err)
	}
}

func TestAUserSurvivesARotationAndARestore(t *testing.T) {
	s := newSite(t, map[string]string{"web.yaml": web})
	running, stop := s.control(t)
	until(t, running, "users can be stored", knowsUsers)
	ada, _ := s.newUser(t, "ada")
	until(t, running, "the CA is stored", func(r state.Reader) bool { return state.Len[*object.Authority](r) == 1 })
	if _, err := s.admin().RotateAuthority(t.Context()); err != nil {
		t.Fatal(err)
	}
	if _, err := s.admin().FinishRotation(t.Context(), nil); err != nil {
		t.Fatal(err)
	}
	eventually(t, "ca.crt lacks the new CA", func() bool {
		ada.CAData, _ = os.ReadFile(filepath.Join(s.data, kubeconfig.AuthorityFile))
		return running.authority.Former() == "" && string(ada.CAData) == string(running.authority.TrustPEM())
	})
	readAs(t, ada, running, "", http.StatusOK)
	snapshot := s.save(t)
	if err := stop(); err != nil {
		t.Fatal(err)
	}
	s.restore(t, snapshot)
	running, _ = s.control(t)
	if err := running.store.Leading(t.Context()); err != nil {
		t.Fatal(err)
	}
	readAs(t, ada, running, "", http.StatusOK)
}
