package server

import (
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/server/pki"
	"github.com/mainstay-cluster/mainstay/state"
)

const teamBinding = `
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: team}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: edit}
subjects: [{kind: Group, name: team}]
`

// askAsTeam reads a path of a server as ada, who is in the group team.
func askAsTeam(t *testing.T, s *server, path string) *http.Response {
	t.Helper()
	ada := s.authority.Renewing(pki.Identity{Name: "ada", Group: "team"})
	transport := &http.Transport{TLSClientConfig: ada.ToServers()}
	t.Cleanup(transport.CloseIdleConnections)
	resp, err := (&http.Client{Transport: transport, Timeout: hung}).Get("https://" + s.reachable + path)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { resp.Body.Close() })
	return resp
}

func TestACommitGrantsAndWithdrawsRights(t *testing.T) {
	const secrets = "/api/v1/namespaces/default/secrets"
	s := newSite(t, map[string]string{"team.yaml": teamBinding})
	running, _ := s.start(t)
	until(t, running, "the binding and the built-in roles are stored", func(r state.Reader) bool {
		_, builtIn := state.Get[*rbacv1.ClusterRole](r, state.Key{Name: "edit"})
		return builtIn && state.Len[*rbacv1.RoleBinding](r) == 1
	})
	watch := askAsTeam(t, running, secrets+"?watch=true")
	if metrics := askAsTeam(t, running, "/metrics"); watch.StatusCode != 200 || metrics.StatusCode != 403 {
		t.Fatalf("Secrets: %s, metrics: %s, want 200 and 403", watch.Status, metrics.Status)
	}

	s.commit(t, map[string]string{"team.yaml": strings.Replace(teamBinding, "edit", "view", 1)})
	if events, err := io.ReadAll(watch.Body); err != nil || !strings.Contains(string(events), `"code":403`) {
		t.Errorf("the watch ended with %s, %v, want a 403", events, err)
	}
	if pods := askAsTeam(t, running, "/api/v1/namespaces/default/pods"); pods.StatusCode != 200 {
		t.Errorf("Pods with the role view: %s", pods.Status)
	}
	for _, name := range []string{"secrets.jsonl", "refused.jsonl"} {
		if log, err := os.ReadFile(filepath.Join(s.data, "audit", name)); !strings.Contains(string(log), `"ada"`) {
			t.Errorf("%s: %s, %v, want an entry about ada", name, log, err)
		}
	}
}

func TestEveryServerAppliesTheRoles(t *testing.T) {
	c := newTrio(t, map[string]string{"web.yaml": web})
	if _, err := c.servers[c.leader(t)].store.Update(t.Context(), func(tx *state.Txn) error {
		tx.Create(&rbacv1.RoleBinding{
			ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "team"},
			RoleRef:    rbacv1.RoleRef{Kind: "ClusterRole", Name: "view"},
			Subjects:   []rbacv1.Subject{{Kind: "Group", Name: "team"}},
		})
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	for i, s := range c.servers {
		until(t, s, "it has the binding", func(r state.Reader) bool { return state.Len[*rbacv1.RoleBinding](r) == 1 })
		for path, want := range map[string]int{
			"/api/v1/namespaces/default/pods": 200,
			"/api/v1/pods":                    403,
			"/apis/metrics.k8s.io/v1beta1/namespaces/default/pods": 200, // followers forward it
			"/apis/metrics.k8s.io/v1beta1/pods":                    403,
		} {
			if resp := askAsTeam(t, s, path); resp.StatusCode != want {
				t.Errorf("server %d, %s: %s, want %d", i, path, resp.Status, want)
			}
		}
	}
}
