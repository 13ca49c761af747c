//go:build integration

package server

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/gitsync"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/server/githost"
	"github.com/mainstay-cluster/mainstay/server/join"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
	"github.com/mainstay-cluster/mainstay/state/tables"
	"github.com/mainstay-cluster/mainstay/test/servertest"
)

func TestPushSupportsCommonGitWorkflows(t *testing.T) {
	t.Parallel()
	s := newHostedRepoFixture(t, map[string]string{"web.yaml": web})
	running, _ := s.startUp(t)
	ada := s.gitUser(t, running, s.repo, object.RolePush)
	ada.must(t, words("tag v0"))
	ada.mustFail(t, words("push CLUSTER v0"), "the cluster must be initialized from branch main")
	ada.must(t, words("push -q CLUSTER main"))
	until(t, running, "3 Pods run", servertest.Converged(3))

	// Other branches and tags are not validated.
	ada.must(t, words("checkout -q -b draft"))
	ada.write(t, "broken.yaml", "kind: Nonsense\n")
	ada.must(t, words("tag -a v1 -m first"))
	ada.write(t, "noise.txt", statetest.Filler(2<<20)) // more than git sends in one piece
	ada.must(t, words("push CLUSTER draft v1"), "[new branch]", "[new tag]")
	ada.mustFail(t, words("push CLUSTER draft:main"), "broken.yaml:1")
	ada.mustFail(t, words("push --atomic CLUSTER draft:main draft:second"), "atomic push failed")
	ada.mustFail(t, words("push CLUSTER draft:main draft:second"), "draft -> second", "broken.yaml:1")
	ada.mustFail(t, words("push CLUSTER draft:refs/heads/draft/below"), "Git cannot have both")
	if refs := ada.remote(t); strings.Count(refs, "\n") != 6 { // HEAD, three branches, the tag and its target
		t.Errorf("references:\n%s", refs)
	}
	ada.must(t, words("push CLUSTER :second :v1"), "[deleted]")
	ada.mustFail(t, words("push CLUSTER :main"), "cannot be deleted")
	ada.mustFail(t, words("push -o skip CLUSTER draft:third"), "unknown push option", "-o wait")

	// Another user's clone is behind, then pulls, and pushes from a shallow clone.
	ada.must(t, words("checkout -q main"))
	bob := s.gitUser(t, running, filepath.Join(t.TempDir(), "shallow"), object.RolePush)
	ada.write(t, "more.yaml", strings.ReplaceAll(web, "web", "more"))
	ada.must(t, words("push CLUSTER main"), "3 Pods start.")
	must(t, os.Mkdir(bob.dir, 0o755))
	bob.must(t, words("clone -q --depth 1 CLUSTER ."))
	if log := bob.must(t, words("log --oneline")); strings.Count(log, "\n") != 1 {
		t.Errorf("the shallow clone has\n%s", log)
	}
	bob.write(t, "web.yaml", strings.Replace(web, "1.0", "2.0", 1))
	bob.must(t, words("push -q origin main"))
	ada.write(t, "note.txt", "no manifest")
	ada.mustFail(t, words("push CLUSTER main"), "fetch first")
	ada.must(t, words("pull -q --rebase CLUSTER main"))
	ada.must(t, words("push CLUSTER main"))
	bob.must(t, words("pull -q --unshallow"))
	if log := bob.must(t, words("log --oneline")); strings.Count(log, "\n") != 4 {
		t.Errorf("the whole clone has\n%s", log)
	}
	ada.must(t, words("commit -q --amend -m anew"))
	ada.mustFail(t, words("push CLUSTER main"), "non-fast-forward")
	ada.must(t, words("push --force CLUSTER main"), "forced update")

	// Of several concurrent pushes to one branch, one wins. Pushes to other branches do not conflict.
	results := make(chan error)
	for i := range 6 {
		go func() {
			_, err := ada.git("push", "CLUSTER", fmt.Sprintf("main:side-%d", i), "main:shared")
			results <- err
		}()
	}
	for range 6 {
		<-results // git fails if another push won the shared branch
	}
	if refs := ada.remote(t); strings.Count(refs, "side-") != 6 || strings.Count(refs, "shared") != 1 {
		t.Errorf("references:\n%s", refs)
	}
}

func TestPushOfDeletionRequiresConfirmation(t *testing.T) {
	t.Parallel()
	shop := "apiVersion: v1\nkind: Namespace\nmetadata: {name: shop}\n---\n" +
		strings.Replace(web, "{name: web}", "{name: web, namespace: shop}", 1)
	s := newHostedRepoFixture(t, map[string]string{"shop.yaml": shop, "web.yaml": web})
	running, _ := s.startUp(t)
	ada := s.gitUser(t, running, s.repo, object.RolePush)
	ada.must(t, words("push -o wait CLUSTER main"))
	ada.must(t, words("rm -q shop.yaml"))
	ada.must(t, words("commit -q -m smaller"))
	ada.mustFail(t, words("push CLUSTER main"),
		"with namespace shop", "- Deployment shop/web was at shop.yaml:5", "- Namespace shop was at",
		"remote: Delete-Objects: 2")
	ada.must(t, []string{"commit", "-q", "--amend", "-m", "smaller\n\nDelete-Objects: 2"})
	ada.must(t, words("push CLUSTER main"), "3 Pods stop")
	until(t, running, "3 Pods are left", servertest.Converged(3))
}

func TestPushChecksLinesOnVolumes(t *testing.T) {
	t.Parallel()
	s := newHostedRepoFixture(t, map[string]string{"web.yaml": web})
	running, _ := s.startUp(t)
	ada := s.gitUser(t, running, s.repo, object.RolePush)
	ada.must(t, words("push -o wait CLUSTER main"))
	disk := &corev1.PersistentVolume{}
	disk.Name = "disk"
	disk.Spec.CSI = &corev1.CSIPersistentVolumeSource{Driver: provision.LocalVolumes}
	disk.Spec.ClaimRef = &corev1.ObjectReference{Namespace: "default", Name: "old"}
	statetest.Put(t, running.store, disk)
	ada.must(t, []string{"commit", "-q", "--allow-empty", "-m", "tidy up\n\nDelete-Volume: default/old"})
	ada.must(t, words("push CLUSTER main"), "1 volume loses its data.")
	ada.must(t, []string{"commit", "-q", "--allow-empty", "-m", "go back\n\nRestore-Volume: default/old@latest"})
	ada.mustFail(t, words("push CLUSTER main"), "declares neither claim default/old")
}

// A cluster that followed another repository continues with the same history.
func TestClusterMigratesToHostedRepository(t *testing.T) {
	t.Parallel()
	s := newFixture(t, map[string]string{"web.yaml": web})
	running, stop := s.startUp(t)
	until(t, running, "3 Pods run", servertest.Converged(3))
	before, calls := servertest.UIDs(running.store.View()), len(s.containerCalls())
	must(t, stop())
	s.configure = func(c *Config) { c.Git.Repo = gitsync.OwnRepository }
	running, _ = s.startUp(t)
	ada := s.gitUser(t, running, s.repo, object.RolePush)
	ada.must(t, words("push -o wait CLUSTER main"), "Changes nothing.", "Rollout complete.")
	after := servertest.UIDs(running.store.View())
	if !slices.Equal(before, after) || len(s.containerCalls()) != calls {
		t.Errorf("pods = %v, want %v; calls: %v", after, before, s.containerCalls()[calls:])
	}
}

// The running workloads and the users' clones may be newer than the snapshot.
func TestRestoredRepositoryWaitsForPush(t *testing.T) {
	t.Parallel()
	s := newHostedRepoFixture(t, map[string]string{"web.yaml": web})
	running, stop := s.startUp(t)
	ada := s.gitUser(t, running, s.repo, object.RolePush)
	ada.must(t, words("push -q CLUSTER main"))
	until(t, running, "3 Pods run", servertest.Converged(3))
	file := s.save(t)
	ada.write(t, "more.yaml", strings.ReplaceAll(web, "web", "more"))
	ada.must(t, words("push -q CLUSTER main"))
	until(t, running, "6 Pods run", servertest.Converged(6))
	before, calls := servertest.UIDs(running.store.View()), len(s.containerCalls())
	must(t, stop())
	s.restore(t, file)
	running, _ = s.startUp(t)
	until(t, running, "it says that it waits", func(r state.Reader) bool {
		cluster := tables.Cluster(r)
		return cluster != nil && strings.Contains(cluster.Status.Error, "push the newest main")
	})
	ada = s.gitUser(t, running, s.repo, object.RolePush)
	ada.must(t, words("push CLUSTER main"), "[new branch]")
	until(t, running, "the newest commit is active", activeAndConverged(s.head(t), 6))
	after := servertest.UIDs(running.store.View())
	if !slices.Equal(before, after) || len(s.containerCalls()) != calls {
		t.Errorf("pods = %v, want %v; calls: %v", after, before, s.containerCalls()[calls:])
	}
	if refs := ada.remote(t); strings.Contains(refs, "restored") {
		t.Errorf("the old commit is still there:\n%s", refs)
	}
}

func TestGitTokenRolesAreEnforced(t *testing.T) {
	t.Parallel()
	s := newHostedRepoFixture(t, map[string]string{"web.yaml": web})
	running, _ := s.startUp(t)
	ada := s.gitUser(t, running, s.repo, object.RolePush)
	ada.must(t, words("push -q CLUSTER main"))
	reader := s.gitUser(t, running, s.repo, object.RolePull)
	reader.must(t, words("fetch CLUSTER"))
	reader.mustFail(t, words("push CLUSTER main:new"), "is read-only")
	machine := s.gitUser(t, running, s.repo, object.RoleAgent)
	machine.mustFail(t, words("fetch CLUSTER"), "is for the role agent")
	list, err := s.admin().Tokens(t.Context())
	must(t, err)
	i := slices.IndexFunc(list, func(l join.TokenInfo) bool { return l.Role == object.RolePush })
	if list[i].For != "Ada" {
		t.Errorf("the token is listed as %+v", list[i])
	}
	_, err = s.admin().RevokeToken(t.Context(), list[i].ID)
	must(t, err)
	ada.mustFail(t, words("fetch CLUSTER"), "has been revoked")
	ada.address = "https://" + running.localAddress + githost.Path
	ada.mustFail(t, words("fetch CLUSTER"), "could not read Username")
}

// Every server accepts pushes and has all pushed commits, even after the server that received them is gone.
func TestPushSurvivesServerLoss(t *testing.T) {
	t.Parallel()
	first := newHostedRepoFixture(t, map[string]string{"web.yaml": web})
	c := emptyCluster(stableElectionTimeout)
	c.onFirstServer = func() {
		c.fixtures[0].gitUser(t, c.servers[0], first.repo, object.RolePush).must(t, words("push -q CLUSTER main"))
	}
	for _, name := range []string{"s1", "s2", "s3"} {
		c.addServer(t, first, name)
	}
	leader, others := c.followers(t)
	ada := c.fixtures[others[0]].gitUser(t, c.servers[others[0]], first.repo, object.RolePush)
	ada.write(t, "more.yaml", strings.ReplaceAll(web, "web", "more"))
	ada.must(t, words("push CLUSTER main"))
	head := ada.must(t, words("rev-parse HEAD"))[:40]
	c.stop(t, leader)
	people := map[int]*gitUser{}
	for _, i := range others {
		who := c.fixtures[i].gitUser(t, c.servers[i], t.TempDir(), object.RolePull)
		who.must(t, words("clone -q CLUSTER ."))
		if got := who.must(t, words("rev-parse HEAD"))[:40]; got != head {
			t.Errorf("server %s has %s, want %s", c.fixtures[i].name, got, head)
		}
		people[i] = who
	}
	c.stop(t, others[0])
	if refs := people[others[1]].remote(t); !strings.Contains(refs, head) {
		t.Errorf("the last server, without a majority, has only\n%s", refs)
	}
}
