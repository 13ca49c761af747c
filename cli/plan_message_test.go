package cli

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/go-git/go-git/v5"
	gitobject "github.com/go-git/go-git/v5/plumbing/object"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/cli/clitest"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/trailer"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/state/statetest"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// clusterAtHead starts a cluster whose active commit is the HEAD of the local repository.
func clusterAtHead(t *testing.T, conditions ...metav1.Condition) *testCluster {
	head := currentCommit().String()
	cluster := clitest.ClusterAt(head, head[:12])
	cluster.Status.Conditions = conditions
	return startCluster(t, cluster, clitest.Revision(head, 1, object.RevisionConverged))
}

// commitMessage creates an empty commit, and returns its hash.
func commitMessage(t *testing.T, repo *git.Repository, message string) string {
	t.Helper()
	tree, err := repo.Worktree()
	if err != nil {
		t.Fatal(err)
	}
	who := &gitobject.Signature{Name: "Ada", Email: "ada@example.org", When: time.Now()}
	hash, err := tree.Commit(message, &git.CommitOptions{Author: who, AllowEmptyCommits: true})
	if err != nil {
		t.Fatal(err)
	}
	return hash.String()
}

func TestPlanWarnsOfDataThatAMessageDeletes(t *testing.T) {
	repo := repository(t, map[string]string{"a.yaml": configMap("a", "b")})
	c := clusterAtHead(t)
	head := commitMessage(t, repo, "Tidy up\n\nDelete-Volume: shop/db\nDelete-Volume: shop/typo\n")
	c.plan.Volumes = []plan.VolumeChange{{Namespace: "shop", Claim: "db", Deleted: true}}
	for _, command := range []string{"plan", "plan HEAD", "plan ."} {
		got := c.run(t, strings.Fields(command)...)
		if got.code != 1 || !strings.Contains(got.out, "DELETES THE DATA of claim shop/db") ||
			!strings.Contains(got.err, "shop/typo in the commit message deletes no volume") {
			t.Errorf("%s: %+v", command, got)
		}
		if sent := c.planRequest(t).Deletes; len(sent) != 2 {
			t.Errorf("%s asks about %q", command, sent)
		}
	}
	var report struct{ Held any } // the manual's pipeline stops unless .held is null
	got := c.run(t, "plan", "-o", "json")
	if err := json.Unmarshal([]byte(got.out), &report); err != nil || got.code != 1 || report.Held == nil {
		t.Errorf("JSON: %+v, error %v", got, err)
	}
	statetest.Put(t, c.store, clitest.Revision(head, 2, object.RevisionConverged))
	if c.run(t, "plan", "HEAD"); len(c.planRequest(t).Deletes) > 0 {
		t.Error("the plan obeys a message that has taken effect before")
	}
}

func TestP9PlanNotesLineThatIsNoTrailer(t *testing.T) {
	repo := repository(t, map[string]string{"a.yaml": configMap("a", "b")})
	c := clusterAtHead(t)
	commitMessage(t, repo, "Tidy up\n\nDelete-Volume: shop/db\n\nThat is for next week.\n")
	got := c.run(t, "plan")
	if len(c.planRequest(t).Deletes) > 0 || !strings.Contains(got.err, "it is not a trailer") {
		t.Errorf("deletes %q, result %+v", c.planRequest(t).Deletes, got)
	}
}

func TestPlanSendsRestoresOnceAndPrintsRenames(t *testing.T) {
	const restore, rename = "Restore-Volume: shop/db@latest", "Rename-Volume: shop/old shop/new"
	repo := repository(t, map[string]string{"a.yaml": configMap("a", "b")})
	c := clusterAtHead(t)
	head := commitMessage(t, repo, "Go back\n\n"+restore)
	c.plan.Volumes, c.plan.Renames = []plan.VolumeChange{{Namespace: "shop", Claim: "old"}}, []string{rename}
	c.plan.Counts.Deleted = 1
	if got := c.run(t, "plan"); !strings.Contains(got.out, "\n"+rename+"\n") {
		t.Errorf("the plan does not print the line: %+v", got)
	}
	if sent := c.planRequest(t).Transfers; len(sent) != 1 || sent[0] != restore {
		t.Errorf("the plan asks about %q", sent)
	}
	statetest.Put(t, c.store, clitest.Revision(head, 2, object.RevisionConverged))
	if c.run(t, "plan", "HEAD"); len(c.planRequest(t).Transfers) > 0 {
		t.Error("the plan obeys a message that has taken effect before")
	}
}

func TestPlanConfirmationRequiresCleanWorktree(t *testing.T) {
	repo := repository(t, map[string]string{"a.yaml": configMap("a", "b")})
	c := clusterAtHead(t)
	commitMessage(t, repo, "Remove it\n\nDelete-Objects: 1\n")
	c.plan.Objects = []plan.ObjectChange{{Action: plan.Delete, Kind: "ConfigMap", Name: "old"}}
	c.plan.Held = &plan.Hold{Deleted: 1, Confirm: "Delete-Objects: 1"}
	if got := c.run(t, "plan"); got.code != 1 || strings.Contains(got.out, "would be held") {
		t.Errorf("a clean worktree: %+v", got)
	}
	writeFile(t, "a.yaml", configMap("a", "changed"))
	if got := c.run(t, "plan"); !strings.Contains(got.out, "would be held") {
		t.Errorf("a changed worktree: %+v", got)
	}
}

func TestP8PlanAppliesTheConfirmationOfAPullRequest(t *testing.T) {
	repo := repository(t, map[string]string{"a.yaml": configMap("a", "b")})
	base, err := repo.CommitObject(currentCommit())
	if err != nil {
		t.Fatal(err)
	}
	hash := base.Hash.String()
	reviewed := clitest.Revision(hash, 1, object.RevisionConverged)
	trailer.SetConfirmations(reviewed, []trailer.Confirmation{{
		Pull:        7,
		Trailers:    []string{"Delete-Objects: 1"},
		Tree:        base.TreeHash.String(),
		Active:      reviewed.Name,
		NeedsNumber: true,
	}})
	c := startCluster(t, clitest.ClusterAt(hash, reviewed.Name), reviewed)
	c.plan.Objects = []plan.ObjectChange{{Action: plan.Delete, Kind: "ConfigMap", Name: "old"}}
	c.plan.Held = &plan.Hold{Deleted: 1, Confirm: "Delete-Objects: 1"}
	for message, wantHeld := range map[string]bool{"Remove it (#7)": false, "Remove it": true} {
		commitMessage(t, repo, message)
		if got := c.run(t, "plan"); strings.Contains(got.out, "would be held") != wantHeld {
			t.Errorf("%s: %+v", message, got)
		}
	}
}

func TestPlanWarnsOfWorkloadsThatAMessageStops(t *testing.T) {
	repo := repository(t, map[string]string{"a.yaml": configMap("a", "b")})
	c := clusterAtHead(t, metav1.Condition{
		Type:    object.Recovering,
		Status:  metav1.ConditionTrue,
		Message: "an empty one with this line in its message: Delete-Objects: 12",
	})
	for _, n := range []string{"11", "12"} {
		commitMessage(t, repo, "Go on\n\nDelete-Objects: "+n)
		got := c.run(t, "plan")
		if stops := n == "12"; (got.code == 1) != stops || strings.Contains(got.out, "STOPS") != stops {
			t.Errorf("Delete-Objects: %s: %+v", n, got)
		}
	}
}

func TestDeletedDataIsReported(t *testing.T) {
	rev := clitest.Revision(commit1, 1, object.RevisionConverged)
	rev.SetRequestedDeletions(object.RequestedDeletions{ClaimCount: 1, Claims: []string{"shop/db"}})
	c := startCluster(t, clitest.ClusterAt(commit1, rev.Name), rev)
	for command, want := range map[string]string{
		"history":                       "DELETES DATA",
		"history -o json":               `"dataDeleted": 1`,
		"get revisions -o wide":         "DELETES THE DATA of claim shop/db",
		"status":                        "DELETES THE DATA of claim shop/db",
		"wait --commit " + commit1:      "DELETES THE DATA of claim shop/db",
		"describe revision " + rev.Name: "DELETES THE DATA of claim shop/db",
	} {
		if got := c.run(t, strings.Fields(command)...); !strings.Contains(got.out, want) {
			t.Errorf("%s: %+v", command, got)
		}
	}
}

func TestP13PlanReadsAndPrintsTheClusterOfTrailers(t *testing.T) {
	repo := repository(t, map[string]string{"a.yaml": configMap("a", "b"), ".staging/mainstay.yaml": ""})
	c := clusterAtHead(t)
	scope := trailer.Scope{Name: tables.Cluster(c.store.View()).Name}
	own := scope.Line(plan.DeleteVolume, "shop/a")
	commitMessage(t, repo, "Tidy up\n\n"+own+"\nDelete-Volume: shop/b (cluster other)\nDelete-Volume: shop/c\n")
	c.plan.PendingDeletions = []plan.PendingDeletion{{Claim: "shop/d", Cancel: "Keep-Volume: shop/d"}}
	wantParts(t, c.run(t, "plan").out, "No changes", "Keep-Volume: shop/d")
	sent := c.planRequest(t)
	if got := fmt.Sprint(sent.Deletes, sent.Intent.Ambiguous); got != "[shop/a] [Delete-Volume: shop/c]" {
		t.Errorf("deleted and ambiguous = %s", got)
	}
	c.plan.Scope, c.plan.Volumes = scope, []plan.VolumeChange{{Namespace: "shop", Claim: "e", Provisioned: true}}
	wantParts(t, c.run(t, "plan").out, "Delete-Volume: shop/e (cluster "+scope.Name+")")
}

func TestP8PlanSaysThatTheNextCommitDropsAHeldRestore(t *testing.T) {
	repo := repository(t, map[string]string{"a.yaml": configMap("a", "b"), ".staging/mainstay.yaml": ""})
	c := clusterAtHead(t)
	head := commitMessage(t, repo, "Go back\n\nRestore-Volume: shop/db@latest")
	statetest.Put(t, c.store, clitest.Revision(head, 2, object.RevisionHeld))
	c.run(t, "plan")
	if len(c.planRequest(t).Intent.Ambiguous) != 1 {
		t.Error("the plan of the held commit itself has no reason to hold it")
	}
	writeFile(t, "a.yaml", configMap("a", "changed"))
	wantParts(t, c.run(t, "plan").err, "Restore-Volume: shop/db@latest", "your next commit drops it")
	if sent := c.planRequest(t).Intent.Ambiguous; len(sent) > 0 {
		t.Errorf("the next commit would be held for %q", sent)
	}
}
