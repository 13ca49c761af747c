package cli

import (
	"strings"
	"testing"
	"time"

	"github.com/go-git/go-git/v5/plumbing"

	"github.com/mainstay-cluster/mainstay/object"
)

// takenBack returns a revision that failed, so that commit1 is in force again.
func takenBack(now time.Time) *object.Revision {
	r := revision(commit2, 2, object.RevisionFailed)
	r.Spec.Subject = "Use the new image"
	r.Spec.CommitTime = *at(now, 12*time.Minute)
	r.Status.FetchedAt = at(now, 11*time.Minute)
	r.Status.ActivatedAt = at(now, 11*time.Minute)
	r.Status.EndedAt = at(now, time.Minute)
	r.Status.Message = "Deployment default/web: 0 of 3 Pods updated: Pod web-1: ErrImagePull (no progress for 10m)"
	r.Status.Fallback, r.Status.TakenBack = commit1[:12], true
	return r
}

func TestStatusExplainsACommitThatWasTakenBack(t *testing.T) {
	f := &facts{
		cluster:   *clusterAt(commit2, commit1[:12]),
		revisions: []*object.Revision{converged(noon), takenBack(noon)},
	}
	var out strings.Builder
	if err := printStatus(&out, f.status(noon), noon); err != nil {
		t.Fatal(err)
	}
	golden(t, "status-taken-back", out.String())
	f.revisions[0].Status.Phase = object.RevisionFailed
	if why := f.status(noon).Why; !strings.HasSuffix(why, "which ran before, fails now, too") {
		t.Errorf("after the earlier revision failed, too: %s", why)
	}
}

func TestStatusSaysWhyACommitCannotBeTakenBack(t *testing.T) {
	stuck := takenBack(noon)
	stuck.Status.Fallback, stuck.Status.TakenBack = "", false
	stuck.Status.Problems = []object.Problem{{Path: "a.yaml", Line: 3, Message: "the name is taken"}}
	f := &facts{cluster: *clusterAt(commit2, stuck.Name), revisions: []*object.Revision{stuck}}
	if why := f.status(noon).Why; !strings.HasSuffix(why, "; it cannot be taken back: a.yaml:3: the name is taken") {
		t.Error(why)
	}
}

func TestDescribeNamesWhatIsInForceInstead(t *testing.T) {
	golden(t, "describe-taken-back", describeRevision(takenBack(noon), noon))
}

func TestWaitAndHistoryTellThatACommitWasTakenBack(t *testing.T) {
	c := startCluster(t, clusterAt(commit2, commit1[:12]), converged(time.Now()), takenBack(time.Now()))
	t.Chdir(t.TempDir())
	got := c.run(t, "wait", "--commit", commit2)
	if got.code != 1 || !strings.Contains(strings.Join(strings.Fields(got.out), " "),
		"(no progress for 10m). It was taken back: "+short(commit1)+" is in force again") {
		t.Errorf("wait: code %d: %s%s", got.code, got.out, got.err)
	}
	if got := c.run(t, "history"); !strings.Contains(got.out, "taken back") {
		t.Errorf("history: %s%s", got.out, got.err)
	}
}

func TestAPlanSaysWhatItComparesWithAfterACommitWasTakenBack(t *testing.T) {
	c := startCluster(t, clusterAt(commit2, commit1[:12]), converged(time.Now()), takenBack(time.Now()))
	repository(t, map[string]string{"a.yaml": configMap("a", "b")})
	const want = " failed and was taken back. This is compared with "
	if got := c.run(t, "plan", "."); !strings.Contains(got.err, short(commit2)+want+short(commit1)) {
		t.Errorf("code %d: %s%s", got.code, got.out, got.err)
	}
}

// A commit with an unrelated history would be held. Only the local repository can tell that it is unrelated.
func TestAPlanKnowsAnotherHistory(t *testing.T) {
	repo := repository(t, map[string]string{"a.yaml": configMap("a", "b")})
	old, err := repo.Head()
	if err != nil {
		t.Fatal(err)
	}
	inForce := revision(old.Hash().String(), 1, object.RevisionConverged)
	c := startCluster(t, clusterAt(old.Hash().String(), inForce.Name), inForce)
	commitFiles(t, repo, map[string]string{"a.yaml": configMap("a", "c")})
	other := plumbing.NewSymbolicReference(plumbing.HEAD, "refs/heads/other")
	for _, step := range []struct{ command, want string }{
		{"plan", ""},
		{"plan HEAD", ""},
		{"an orphan", ""},
		{"plan", inForce.Name},
		{"plan HEAD", inForce.Name},
		{"plan master", ""},
	} {
		if step.command == "an orphan" {
			if err := repo.Storer.SetReference(other); err != nil {
				t.Fatal(err)
			}
			commitFiles(t, repo, map[string]string{"a.yaml": configMap("a", "d")})
			continue
		}
		if got := c.run(t, strings.Fields(step.command)...); got.code != 0 {
			t.Fatalf("%s: code %d: %s%s", step.command, got.code, got.out, got.err)
		}
		if got := c.planRequest(t).Unrelated; got != step.want {
			t.Errorf("%s: the history is unrelated to %q, want %q", step.command, got, step.want)
		}
	}
}
