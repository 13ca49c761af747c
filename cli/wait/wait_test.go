package wait

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/cli/client"
	"github.com/mainstay-cluster/mainstay/cli/clitest"
	"github.com/mainstay-cluster/mainstay/cli/output"
	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

const commit1 = clitest.Commit1

var testNow = clitest.Now

const pushQuestion = ". Has it been pushed?"

func TestWaitAsksAboutThePushOnlyAfterAWhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &waiter{hash: "abcdef0", startedAt: time.Now()}
		w.cluster.Status.Head = commit1
		early := w.pendingReason()
		time.Sleep(pushDoubt)
		late := w.pendingReason()
		if late != early+pushQuestion {
			t.Errorf("first %q, then %q", early, late)
		}
	})
}

func TestWaitSkipsShortLivedStates(t *testing.T) {
	var out strings.Builder
	active := clitest.Revision(commit1, 1, object.RevisionActive)
	w := &waiter{
		hash:      commit1,
		revisions: map[string]*object.Revision{active.Name: active},
		progress:  output.Progress{W: &out},
	}
	for i, missing := range []string{"one", "two", "two", "three", "four", "four", "five", "six", "seven", "eight"} {
		active.Status.Message = missing
		w.showProgress(testNow.Add(time.Duration(i) * time.Second))
	}
	want := "Waiting for 1111111: one\n" + // the first
		"Waiting for 1111111: two\n" + // did not change
		"Waiting for 1111111: four\n" + // did not change
		"Waiting for 1111111: seven\n" // after 3 seconds without a line
	if got := out.String(); got != want {
		t.Errorf("got:\n%swant:\n%s", got, want)
	}
}

func TestWaitSaysThatAnotherCommitIsActiveOnlyIfItIsNewer(t *testing.T) {
	for sequence, want := range map[int64]bool{1: false, 3: true} {
		awaited := clitest.Revision(commit1, 2, object.RevisionConverged)
		other := clitest.Revision(strings.Repeat("2", 40), sequence, object.RevisionConverged)
		w := &waiter{hash: commit1, revisions: map[string]*object.Revision{awaited.Name: awaited, other.Name: other}}
		w.cluster.Status.Revision = other.Name
		var out strings.Builder
		err := w.printResult(&out, health.Report{}, testNow)
		if err != nil || strings.Contains(out.String(), "another commit is active") != want {
			t.Errorf("the Cluster names revision %d: %v, %s", sequence, err, &out)
		}
	}
}

func TestP13WaitWarnsOfAReplacedVolume(t *testing.T) {
	r := clitest.Revision(commit1, 1, object.RevisionConverged)
	r.SetNotes([]object.Problem{
		{Code: object.CodeReplacedVolume, Message: "replaced"},
		{Code: object.CodeRecommendation, Message: "advisable"},
	})
	w := &waiter{hash: commit1, revisions: map[string]*object.Revision{r.Name: r}}
	var out strings.Builder
	err := w.printResult(&out, health.Report{}, testNow)
	if err != nil || !strings.HasPrefix(out.String(), "! replaced\n✓ ") {
		t.Errorf("got %v, and:\n%s", err, &out)
	}
}

func TestP15WaitStaysUntilTheRollbackHasAVerdict(t *testing.T) {
	good, bad := clitest.Revision(commit1, 1, object.RevisionConverged),
		clitest.Revision(strings.Repeat("2", 40), 2, "")
	bad.Status.ActivatedAt, bad.Status.Fallback = &metav1.Time{Time: time.Now()}, good.Name
	w := &waiter{hash: bad.Spec.Commit, revisions: map[string]*object.Revision{good.Name: good, bad.Name: bad}}
	for i, step := range []func() *object.Revision{
		func() *object.Revision {
			bad.Status.Phase, bad.Status.RolledBack = object.RevisionFailed, true
			return bad
		},
		func() *object.Revision { good.Spec.Sequence = 3; return good },
		func() *object.Revision {
			good.Status.Phase, good.Status.ActivatedAt = object.RevisionActive, bad.Status.ActivatedAt
			return good
		},
	} {
		if err := w.observe(client.WatchEvent{Object: step()}); err != nil {
			t.Fatalf("after event %d: %v", i+1, err)
		}
	}
	good.Status.Phase = object.RevisionFailed
	if err := w.observe(client.WatchEvent{Object: good}); !errors.Is(err, errDecided) {
		t.Errorf("after the rollback has failed: %v", err)
	}
}
