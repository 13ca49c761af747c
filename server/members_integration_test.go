//go:build integration

package server

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/health/quorum"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/server/join"
	"github.com/mainstay-cluster/mainstay/server/recovery"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
	"github.com/mainstay-cluster/mainstay/test/testport"
)

// active reports whether a commit is active.
func active(commit string) func(state.Reader) bool {
	return func(r state.Reader) bool {
		cluster := tables.Cluster(r)
		return cluster != nil && cluster.Status.Revision != "" && strings.HasPrefix(commit, cluster.Status.Revision)
	}
}

func TestClusterGrowsToFiveServers(t *testing.T) {
	t.Parallel()
	c := newThreeServers(t, map[string]string{"web.yaml": web})
	until(t, c.servers[0], "three have a vote", voters("s1", "s2", "s3"))
	c.addServer(t, c.fixtures[0], "s4")
	c.addServer(t, c.fixtures[0], "s5")
	for _, s := range c.servers {
		until(t, s, "five have a vote", voters("s1", "s2", "s3", "s4", "s5"))
	}
	var list []quorum.Member
	eventually(t, "not every server is reachable", func() bool {
		var err error
		list, err = c.fixtures[4].admin().Servers(t.Context())
		must(t, err)
		return !slices.ContainsFunc(list, func(m quorum.Member) bool { return !m.Reachable })
	})
	leaders := 0
	for _, m := range list {
		if m.Role != quorum.Voter || !m.Reachable || m.Version != "test" {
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

func TestRemovedServerCanBeReplaced(t *testing.T) {
	t.Parallel()
	c := newThreeServers(t, map[string]string{"web.yaml": web})
	leader, others := c.followers(t)
	gone := others[0]
	c.stop(t, gone)
	c.removeServer(t, others[1], gone) // a follower, which forwards the request
	until(t, c.servers[leader], "two are left", func(r state.Reader) bool { return state.Len[*object.Server](r) == 2 })
	before, err := os.ReadFile(c.fixtures[gone].kubeconfig(t))
	if err != nil {
		t.Fatal(err)
	}
	removed, stop := c.fixtures[gone].startServer(t)
	untilRemoved(t, removed)
	_ = stop() // it may already have exited with the removal error
	if after, err := os.ReadFile(c.fixtures[gone].kubeconfig(t)); err != nil || !bytes.Equal(before, after) {
		t.Errorf("the removed server wrote a kubeconfig without the others: %v", err)
	}
	again := c.fixtures[gone]
	again.data = filepath.Join(t.TempDir(), "anew")
	again.joinToken = c.fixtures[leader].token(t, join.TokenRequest{Role: object.RoleServer})
	c.start(t, gone)
	until(t, c.servers[leader], "another has its name and its address", voters("s1", "s2", "s3"))
}

// A removed server must not report a lost quorum, or advise recovering the cluster from its data.
func TestRemovedServerReportsRemoval(t *testing.T) {
	t.Parallel()
	c := newThreeServers(t, map[string]string{"web.yaml": web})
	leader, others := c.followers(t)
	gone := others[0]
	c.restartForElections(t, gone) // it asks the others only after it has missed its leader
	c.create(t, leader, "marker")
	until(t, c.servers[gone], "it has caught up", func(r state.Reader) bool {
		_, ok := state.Get[*corev1.ConfigMap](r, state.Key{Namespace: "default", Name: "marker"})
		return ok
	})
	c.removeServer(t, leader, gone)
	untilRemoved(t, c.servers[gone])
	_ = c.stops[gone]() // it may already have exited with the removal error

	// Raft sends a server the entry of its own removal only once, and it may get lost. The leader's log always has it.
	c.stop(t, leader)
	copyLog(t, c.fixtures[leader].data, c.fixtures[gone].data)
	if survey, err := recovery.TakeSurvey(t.Context(), c.fixtures[gone].data, nil); err == nil ||
		!strings.Contains(err.Error(), "was removed from the cluster") {
		t.Errorf("its data says %+v, %v", survey, err)
	}
}

// copyLog replaces the Raft log of one stopped server with that of another. The server keeps its identity.
func copyLog(t *testing.T, fromDataDir, toDataDir string) {
	t.Helper()
	dir := filepath.Join(toDataDir, "raft")
	old := dir + ".old"
	err := errors.Join(
		os.Rename(dir, old),
		os.CopyFS(dir, os.DirFS(filepath.Join(fromDataDir, "raft"))),
		os.Rename(filepath.Join(old, "identity"), filepath.Join(dir, "identity")),
		os.Rename(filepath.Join(old, "identity.copy"), filepath.Join(dir, "identity.copy")),
	)
	if err != nil {
		t.Fatal(err)
	}
}

func TestLeadershipTransfersToNamedServer(t *testing.T) {
	t.Parallel()
	c := newThreeServers(t, map[string]string{"web.yaml": web})
	old, others := c.followers(t)
	to := others[0]
	retry(t, func() error {
		done, err := c.fixtures[others[1]].admin().TransferLeadership(t.Context(), c.fixtures[to].name)
		if err == nil && !done {
			t.Fatal("nothing was transferred")
		}
		return err
	})
	if next := c.leader(t, old); next != to { // the old leader may still be stopping its tasks
		t.Errorf("%s leads, want %s", c.fixtures[next].name, c.fixtures[to].name)
	}
	if done, err := c.fixtures[to].admin().TransferLeadership(t.Context(), c.fixtures[to].name); err != nil ||
		done {
		t.Errorf("transfer to the leader itself: done: %t, %v", done, err)
	}
}

// The revision of the former leader stays active, and the new leader activates the next commit.
func TestNewLeaderActivatesNextCommit(t *testing.T) {
	t.Parallel()
	c := newThreeServers(t, map[string]string{"web.yaml": web})
	token := c.fixtures[c.leader(t)].token(t, join.TokenRequest{Role: object.RoleAgent})
	newTestNode(t, "n1").startAgent(t, c.servers[0], token)
	old, others := c.followers(t)
	until(t, c.servers[others[0]], "the first commit is active", active(c.fixtures[0].head(t)))
	c.stop(t, old)
	next := c.leader(t, old)
	c.fixtures[0].commit(t, map[string]string{"more.yaml": strings.ReplaceAll(web, "web", "more")})
	until(t, c.servers[next], "the second commit is active", active(c.fixtures[0].head(t)))
	c.start(t, old)
	until(t, c.servers[old], "the server that was away knows it", active(c.fixtures[0].head(t)))
}

// A cluster whose servers were all stopped continues when the same commands start them again.
func TestClusterSurvivesRestartOfAllServers(t *testing.T) {
	t.Parallel()
	c := newThreeServers(t, map[string]string{"web.yaml": web})
	c.restartForElections(t, 0, 1, 2)
	until(t, c.servers[c.leader(t)], "three have a vote", voters("s1", "s2", "s3"))
}

func TestNonVoterReplicatesAndCanBePromoted(t *testing.T) {
	t.Parallel()
	c := newThreeServers(t, map[string]string{"web.yaml": web})
	s := &fixture{
		repo:     c.fixtures[0].repo,
		data:     filepath.Join(t.TempDir(), "s4"),
		host:     c.fixtures[0].host,
		name:     "s4",
		at:       testport.Reserve(t).String(),
		join:     []string{c.fixtures[0].at},
		nonVoter: true,
	}
	s.joinToken = c.serverToken(t)
	watcher, stop := s.startServer(t)
	until(t, watcher, "it knows itself", func(r state.Reader) bool {
		self, ok := state.Get[*object.Server](r, state.Key{Name: "s4"})
		return ok && !self.Spec.Pending && self.Spec.NonVoter
	})
	if err := stop(); err != nil {
		t.Fatal(err)
	}
	s.nonVoter = false
	s.startServer(t)
	until(t, c.servers[0], "it has a vote once it is started without --non-voter", voters("s1", "s2", "s3", "s4"))
}

// A server whose first start was interrupted, before or after it was admitted, is started by the same command again.
func TestServerResumesInterruptedJoin(t *testing.T) {
	t.Parallel()
	c := newThreeServers(t, map[string]string{"web.yaml": web})
	s := &fixture{
		repo: c.fixtures[0].repo,
		data: filepath.Join(t.TempDir(), "s4"),
		host: c.fixtures[0].host,
		name: "s4",
		at:   testport.Reserve(t).String(),
		join: []string{c.fixtures[c.leader(t)].at},
	}
	s.joinToken = c.serverToken(t)
	if _, err := s.config().bootstrapConfig(s.at).Bootstrap(t.Context()); err != nil {
		t.Fatal(err)
	}
	s.repo = "" // it follows the cluster's repository
	joined, _ := s.startServer(t)
	until(t, c.servers[0], "it has a vote", voters("s1", "s2", "s3", "s4"))
	if joined.cfg.Git.Repo != c.fixtures[0].repo {
		t.Errorf("it follows %q, want %q", joined.cfg.Git.Repo, c.fixtures[0].repo)
	}
}
