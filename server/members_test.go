package server

import (
	"bytes"
	"errors"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/server/join"
	"github.com/mainstay-cluster/mainstay/server/members"
	"github.com/mainstay-cluster/mainstay/server/peers"
	"github.com/mainstay-cluster/mainstay/server/pki"
	"github.com/mainstay-cluster/mainstay/server/recovery"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/raftlog"
	"github.com/mainstay-cluster/mainstay/state/statetest"
	"github.com/mainstay-cluster/mainstay/state/tables"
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

// tokenFor makes a token for a server.
func (c *trio) tokenFor(t *testing.T) string {
	t.Helper()
	return c.sites[c.leader(t)].token(t, join.Wanted{Role: object.RoleServer})
}

// active reports whether a commit is active.
func active(commit string) func(state.Reader) bool {
	return func(r state.Reader) bool {
		cluster := tables.Cluster(r)
		return cluster != nil && cluster.Status.Revision != "" && strings.HasPrefix(commit, cluster.Status.Revision)
	}
}

func TestAClusterGrowsFromOneToFive(t *testing.T) {
	c := newTrio(t, map[string]string{"web.yaml": web})
	until(t, c.servers[0], "three have a vote", voters("s1", "s2", "s3"))
	c.grow(t, c.sites[0], "s4")
	c.grow(t, c.sites[0], "s5")
	for _, s := range c.servers {
		until(t, s, "five have a vote", voters("s1", "s2", "s3", "s4", "s5"))
	}
	list, err := c.sites[4].admin().Servers(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	leaders := 0
	for _, m := range list {
		if m.Role != members.Voter || !m.Reached || m.Version != "test" {
			t.Errorf("%+v", m)
		}
		if m.Leader {
			leaders++
		}
	}
	if len(list) != 5 || leaders != 1 {
		t.Errorf("%d servers, %d leaders: %+v", len(list), leaders, list)
	}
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

func TestARemovedServerEndsAndItsPlaceMayBeTaken(t *testing.T) {
	c := newTrio(t, map[string]string{"web.yaml": web})
	leader, others := c.followers(t)
	gone := others[0]
	c.stop(t, gone)
	admin := c.sites[others[1]].admin() // a follower, which forwards the request
	if err := admin.RemoveServer(t.Context(), c.sites[gone].name); err != nil {
		t.Fatal(err)
	}
	until(t, c.servers[leader], "two are left", func(r state.Reader) bool { return state.Len[*object.Server](r) == 2 })
	before, err := os.ReadFile(c.sites[gone].kubeconfig(t))
	if err != nil {
		t.Fatal(err)
	}
	removed, stop := c.sites[gone].control(t)
	untilRemoved(t, removed)
	_ = stop() // it may already have exited with the removal error
	if after, err := os.ReadFile(c.sites[gone].kubeconfig(t)); err != nil || !bytes.Equal(before, after) {
		t.Errorf("the removed server wrote a kubeconfig without the others: %v", err)
	}
	again := c.sites[gone]
	again.data = filepath.Join(t.TempDir(), "anew")
	again.secret = c.sites[leader].token(t, join.Wanted{Role: object.RoleServer})
	c.start(t, gone)
	until(t, c.servers[leader], "another has its name and its address", voters("s1", "s2", "s3"))
}

// A removed server must not report a lost majority, or advise recovering the cluster from its data.
func TestARemovedServerSaysThatItWasRemoved(t *testing.T) {
	c := newTrio(t, map[string]string{"web.yaml": web})
	leader, others := c.followers(t)
	gone := others[0]
	if err := c.sites[leader].admin().RemoveServer(t.Context(), c.sites[gone].name); err != nil {
		t.Fatal(err)
	}
	untilRemoved(t, c.servers[gone])
	_ = c.stops[gone]() // it may already have exited with the removal error
	if survey, err := recovery.TakeSurvey(t.Context(), c.sites[gone].data); err == nil ||
		!strings.Contains(err.Error(), "was removed from the cluster") {
		t.Errorf("its data says %+v, %v", survey, err)
	}
}

func TestNothingIsRemovedThatWouldCostTheMajority(t *testing.T) {
	c := newTrio(t, map[string]string{"web.yaml": web})
	leader, others := c.followers(t)
	c.stop(t, others[0])
	admin := c.sites[leader].admin()
	if err := admin.RemoveServer(t.Context(), c.sites[others[1]].name); err == nil ||
		!strings.Contains(err.Error(), raftlog.ErrMajority.Error()) {
		t.Errorf("removing one of the last two that answer: %v", err)
	}
	if err := admin.RemoveServer(t.Context(), c.sites[leader].name); err == nil ||
		!strings.Contains(err.Error(), "mainstay server transfer") {
		t.Errorf("removing the leader: %v", err)
	}
	if err := admin.RemoveServer(t.Context(), "nobody"); err == nil ||
		!strings.Contains(err.Error(), "no such server") {
		t.Errorf("removing an unknown server: %v", err)
	}
}

func TestLeadershipIsTransferredToTheNamedServer(t *testing.T) {
	c := newTrio(t, map[string]string{"web.yaml": web})
	old, others := c.followers(t)
	to := others[0]
	if done, err := c.sites[others[1]].admin().TransferLeadership(t.Context(),
		c.sites[to].name); err != nil || !done {
		t.Fatalf("done: %t, %v", done, err)
	}
	if next := c.leader(t, old); next != to { // the old one may still be ending its duties
		t.Errorf("%s leads, want %s", c.sites[next].name, c.sites[to].name)
	}
	if done, err := c.sites[to].admin().TransferLeadership(t.Context(), c.sites[to].name); err != nil ||
		done {
		t.Errorf("transfer to the leader itself: done: %t, %v", done, err)
	}
}

// The revision of the former leader stays active, and the new leader activates the next commit.
func TestANewLeaderActivatesTheNextCommit(t *testing.T) {
	c := newTrio(t, map[string]string{"web.yaml": web})
	newMachine(t, "n1").agent(t, c.servers[0], c.sites[c.leader(t)].token(t, join.Wanted{Role: object.RoleAgent}))
	old, others := c.followers(t)
	until(t, c.servers[others[0]], "the first commit is in force", active(c.sites[0].head(t)))
	c.stop(t, old)
	next := c.leader(t, old)
	c.sites[0].commit(t, map[string]string{"more.yaml": strings.ReplaceAll(web, "web", "more")})
	until(t, c.servers[next], "the second commit is in force", active(c.sites[0].head(t)))
	c.start(t, old)
	until(t, c.servers[old], "the server that was away knows it", active(c.sites[0].head(t)))
}

// A cluster whose servers were all stopped goes on when the same commands start them again.
func TestAllServersAreStartedAgain(t *testing.T) {
	c := newTrio(t, map[string]string{"web.yaml": web})
	for i := range c.servers {
		c.stop(t, i)
	}
	for i := range c.servers {
		c.start(t, i)
	}
	until(t, c.servers[c.leader(t)], "three have a vote", voters("s1", "s2", "s3"))
}

// A single server may be started again with another --listen, so that others can join. The list shows the new address.
func TestAServerThatIsStartedElsewhereIsListedThere(t *testing.T) {
	s := newSite(t, map[string]string{"web.yaml": web})
	for range 2 {
		s.at = freeAddress(t)
		running, stop := s.control(t)
		list, err := running.members.List(t.Context())
		if err != nil || len(list) != 1 || list[0].Address != s.at {
			t.Errorf("%+v, %v, want one server at %s", list, err, s.at)
		}
		if err := stop(); err != nil {
			t.Fatal(err)
		}
	}
}

func TestANonVoterHasEverythingAndNoVote(t *testing.T) {
	c := newTrio(t, map[string]string{"web.yaml": web})
	s := &site{
		repo:     c.sites[0].repo,
		data:     filepath.Join(t.TempDir(), "s4"),
		host:     c.sites[0].host,
		name:     "s4",
		at:       freeAddress(t),
		join:     []string{c.sites[0].at},
		nonVoter: true,
	}
	s.secret = c.tokenFor(t)
	watcher, stop := s.control(t)
	until(t, watcher, "it knows itself", func(r state.Reader) bool {
		self, ok := state.Get[*object.Server](r, state.Key{Name: "s4"})
		return ok && !self.Spec.Pending && self.Spec.NonVoter
	})
	if err := stop(); err != nil {
		t.Fatal(err)
	}
	s.nonVoter = false
	s.control(t)
	until(t, c.servers[0], "it has a vote once it is started without --non-voter", voters("s1", "s2", "s3", "s4"))
}

func TestServersThatCannotJoinSayWhatToDo(t *testing.T) {
	c := newTrio(t, map[string]string{"web.yaml": web})
	foreign, err := pki.Open(t.TempDir(), time.Now)
	if err != nil {
		t.Fatal(err)
	}
	good := c.tokenFor(t)
	parsed, err := join.Parse(good)
	if err != nil {
		t.Fatal(err)
	}
	leader := c.sites[c.leader(t)]
	for name, tc := range map[string]struct {
		change func(*Config)
		says   string
	}{
		"no token": {func(cfg *Config) { cfg.Token = "" }, "mainstay token create --role server"},
		"an agent's": {func(cfg *Config) {
			cfg.Token = leader.token(t, join.Wanted{Role: object.RoleAgent})
		}, "is for the role agent"},
		"half a token": {func(cfg *Config) {
			cfg.Token = good[:len(good)-1]
		}, "not copied whole, was removed after its time, or is of another cluster: " +
			"make a new one on a server: mainstay token create --role server"},
		"another cluster": {func(cfg *Config) {
			cfg.Token = strings.Replace(good, parsed.Pin, foreign.Pin(), 1)
		}, "not of the cluster that the token is for"},
		"name taken": {func(cfg *Config) { cfg.Name = "s2" },
			"there is a server s2 already: give this one another --name; if it takes that one's place, " +
				"remove that one first: mainstay server remove s2"},
		"address taken": {func(cfg *Config) {
			cfg.Advertise = c.sites[1].at
		}, "server s2 is at " + c.sites[1].at + " already: give this one another --advertise"},
		"impossible name": {func(cfg *Config) { cfg.Name = "S/4" }, "--name"},
		"another's data": {func(cfg *Config) {
			cfg.DataDir, cfg.Name = c.sites[1].data, "s4"
		}, "is that of server s2"},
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
				Token:   good,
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

// A server whose first start was interrupted, before or after it was admitted, is started by the same command again.
func TestAServerThatWasInterruptedJoinsByTheSameCommand(t *testing.T) {
	c := newTrio(t, map[string]string{"web.yaml": web})
	s := &site{
		repo: c.sites[0].repo,
		data: filepath.Join(t.TempDir(), "s4"),
		host: c.sites[0].host,
		name: "s4",
		at:   freeAddress(t),
		join: []string{c.sites[c.leader(t)].at},
	}
	s.secret = c.tokenFor(t)
	if _, err := s.config().entry(s.at).Enter(t.Context()); err != nil {
		t.Fatal(err)
	}
	s.repo = "" // it follows the cluster's repository
	joined, _ := s.control(t)
	until(t, c.servers[0], "it has a vote", voters("s1", "s2", "s3", "s4"))
	if joined.cfg.Git.Repo != c.sites[0].repo {
		t.Errorf("it follows %q, want %q", joined.cfg.Git.Repo, c.sites[0].repo)
	}
}

// An earlier leader may have ended after it changed the log's members, but before it changed the store.
func TestStoredServersFollowTheLogsMembers(t *testing.T) {
	s := newSite(t, map[string]string{"web.yaml": web})
	s.name = "s1"
	running, _ := s.control(t)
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
			if err := running.members.Tally(t.Context()); err != nil {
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
		running.trust.MayServe("coming") != nil {
		t.Error("a server that a token admitted was deleted")
	}
	if running.trust.MayServe("gone") == nil || running.trust.MayServe("lost") == nil {
		t.Error("the former members' certificates are still valid")
	}
	statetest.Update(t, running.store, func(tx *state.Txn) { tx.Create(serverAt("gone", false)) })
	list, err := running.members.List(t.Context())
	if err != nil || len(list) != 2 || list[0].Name != "coming" ||
		list[0].Role != members.Pending || list[1].Role != members.Voter {
		t.Errorf("during a removal the servers are %+v, %v", list, err)
	}
}

func serverAt(name string, pending bool) *object.Server {
	return &object.Server{
		ObjectMeta: metav1.ObjectMeta{Name: name},
		Spec:       object.ServerSpec{Address: name + ":7443", Pending: pending},
	}
}
