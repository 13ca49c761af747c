package server

import (
	"errors"
	"log/slog"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/health/quorum"
	"github.com/mainstay-cluster/mainstay/internal/jointoken"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/pki"
	"github.com/mainstay-cluster/mainstay/internal/redact"
	"github.com/mainstay-cluster/mainstay/server/join"
	"github.com/mainstay-cluster/mainstay/server/peers"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/raftlog"
	"github.com/mainstay-cluster/mainstay/state/statetest"
	"github.com/mainstay-cluster/mainstay/test/testport"
)

// voters reports whether the cluster has exactly these servers, all with a vote.
func voters(names ...string) func(state.Reader) bool {
	return func(r state.Reader) bool {
		var found []string
		for s := range state.List[*object.Server](r, "") {
			if s.Spec.Pending || s.Spec.NonVoter || s.Spec.Address == "" {
				return false
			}
			found = append(found, s.Name)
		}
		return slices.Equal(found, names)
	}
}

// serverToken creates a token for a server.
func (c *testCluster) serverToken(t *testing.T) string {
	t.Helper()
	return c.fixtures[c.leader(t)].token(t, join.TokenRequest{Role: object.RoleServer})
}

// untilRemoved waits until a server reports that it was removed from the cluster. It avoids the admin socket, because
// the server may exit in the meantime.
func untilRemoved(t *testing.T, s *server) {
	t.Helper()
	eventually(t, "it does not say that it was removed", func() bool {
		_, err := s.members.ListUnlessRemoved(t.Context())
		return errors.Is(err, peers.ErrRemoved)
	})
}

func TestServerRemovalPreservesQuorum(t *testing.T) {
	t.Parallel()
	c := newThreeServers(t, map[string]string{"web.yaml": web})
	leader, others := c.followers(t)
	c.stop(t, others[0])
	admin := c.fixtures[leader].admin()
	if err := admin.RemoveServer(t.Context(), c.fixtures[others[1]].name); err == nil ||
		!strings.Contains(err.Error(), raftlog.ErrQuorumLoss.Error()) {
		t.Errorf("removing one of the last two that answer: %v", err)
	}
	if err := admin.RemoveServer(t.Context(), c.fixtures[leader].name); err == nil ||
		!strings.Contains(err.Error(), "mainstay server transfer") {
		t.Errorf("removing the leader: %v", err)
	}
	if err := admin.RemoveServer(t.Context(), "nobody"); err == nil ||
		!strings.Contains(err.Error(), "no such server") {
		t.Errorf("removing an unknown server: %v", err)
	}
}

// A single server may be started again with another --listen, so that others can join. The list shows the new address.
func TestServerListShowsNewAddress(t *testing.T) {
	t.Parallel()
	s := newFixture(t, map[string]string{"web.yaml": web})
	for range 2 {
		s.at = testport.Reserve(t).String()
		running, stop := s.startServer(t)
		list, err := running.members.List(t.Context())
		if err != nil || len(list) != 1 || list[0].Address != s.at {
			t.Errorf("%+v, %v, want one server at %s", list, err, s.at)
		}
		if err := stop(); err != nil {
			t.Fatal(err)
		}
	}
}

func TestServerJoinErrorsHaveRemedies(t *testing.T) {
	t.Parallel()
	c := newThreeServers(t, map[string]string{"web.yaml": web})
	foreign, err := pki.Open(t.TempDir(), time.Now)
	if err != nil {
		t.Fatal(err)
	}
	good := c.serverToken(t)
	parsed, err := jointoken.Parse(good)
	if err != nil {
		t.Fatal(err)
	}
	leader := c.fixtures[c.leader(t)]
	for name, tc := range map[string]struct {
		change func(*Config)
		says   string
	}{
		"no token": {func(cfg *Config) { cfg.Token = redact.NewSecret("") }, "mainstay token create --role server"},
		"an agent's": {func(cfg *Config) {
			cfg.Token = redact.NewSecret(leader.token(t, join.TokenRequest{Role: object.RoleAgent}))
		}, "is for the role agent"},
		"half a token": {func(cfg *Config) {
			cfg.Token = redact.NewSecret(good[:len(good)-1])
		}, "truncated, expired, or for another cluster: create a new one on a server: " +
			"mainstay token create --role server"},
		"another cluster": {func(cfg *Config) {
			cfg.Token = redact.NewSecret(strings.Replace(good, parsed.Pin, foreign.Pin(), 1))
		}, "CA does not match the token"},
		"name taken": {func(cfg *Config) { cfg.Name = "s2" },
			"server s2 already exists: choose another --name; to replace that server, remove it first: " +
				"mainstay server remove s2"},
		"address taken": {func(cfg *Config) {
			cfg.Advertise = c.fixtures[1].at
		}, "server s2 already uses the address " + c.fixtures[1].at + ": choose another --advertise"},
		"impossible name": {func(cfg *Config) { cfg.Name = "S/4" }, "--name"},
		"another's data": {func(cfg *Config) {
			cfg.DataDir, cfg.Name = c.fixtures[1].data, "s4"
		}, "belongs to server s2"},
	} {
		t.Run(name, func(t *testing.T) {
			listener, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			defer listener.Close()
			cfg := Config{
				DataDir: filepath.Join(t.TempDir(), "data"),
				Join:    []string{leader.at},
				Token:   redact.NewSecret(good),
				Name:    "s4",
				Version: "test",
				Log:     slog.New(slog.DiscardHandler),
			}
			tc.change(&cfg)
			if _, err := newServer(t.Context(), cfg, listener); err == nil || !strings.Contains(err.Error(), tc.says) {
				t.Errorf("err = %v, want %q", err, tc.says)
			}
		})
	}
}

// An earlier leader may have exited after it changed the Raft membership, but before it changed the store.
func TestStoredServersFollowRaftConfiguration(t *testing.T) {
	t.Parallel()
	s := newFixture(t, map[string]string{"web.yaml": web})
	s.name = "s1"
	running, _ := s.startServer(t)
	until(t, running, "it is known", voters("s1"))
	for name, change := range map[string]func(tx *state.Txn, self *object.Server){
		"a member that is not recorded": func(tx *state.Txn, self *object.Server) { tx.Delete(self) },
		"a voter that is recorded as a non-voter": func(tx *state.Txn, self *object.Server) {
			self.Spec.NonVoter = true
			tx.Update(self)
		},
		"a voter that is recorded as pending": func(tx *state.Txn, self *object.Server) {
			self.Spec.Pending = true
			tx.Update(self)
		},
		"recorded servers that are no members": func(tx *state.Txn, _ *object.Server) {
			tx.Create(serverAt("gone", false))
			tx.Create(serverAt("lost", false))
		},
		"a pending server": func(tx *state.Txn, _ *object.Server) { tx.Create(serverAt("coming", true)) },
	} {
		t.Run(name, func(t *testing.T) {
			statetest.Update(t, running.store, func(tx *state.Txn) {
				self, _ := state.Get[*object.Server](tx, state.Key{Name: "s1"})
				change(tx, self.DeepCopy())
			})
			if err := running.members.Reconcile(t.Context()); err != nil {
				t.Fatal(err)
			}
			self, known := state.Get[*object.Server](running.store.View(), state.Key{Name: "s1"})
			if !known || self.Spec.Pending || self.Spec.NonVoter || self.Spec.Address == "" {
				t.Errorf("the member is recorded as %+v", self)
			}
			if _, known := state.Get[*object.Server](running.store.View(), state.Key{Name: "gone"}); known {
				t.Error("a server that is not a member is still in the store")
			}
		})
	}
	if _, known := state.Get[*object.Server](running.store.View(), state.Key{Name: "coming"}); !known ||
		running.trust.CheckNotRevoked("coming") != nil {
		t.Error("a server that a token admitted was deleted")
	}
	if running.trust.CheckNotRevoked("gone") == nil || running.trust.CheckNotRevoked("lost") == nil {
		t.Error("the former members' certificates are still valid")
	}
	statetest.Update(t, running.store, func(tx *state.Txn) { tx.Create(serverAt("gone", false)) })
	list, err := running.members.List(t.Context())
	if err != nil || len(list) != 2 || list[0].Name != "coming" ||
		list[0].Role != quorum.Pending || list[1].Role != quorum.Voter {
		t.Errorf("during a removal the servers are %+v, %v", list, err)
	}
}

func serverAt(name string, pending bool) *object.Server {
	return &object.Server{
		ObjectMeta: metav1.ObjectMeta{Name: name},
		Spec:       object.ServerSpec{Address: name + ":7443", Pending: pending},
	}
}
