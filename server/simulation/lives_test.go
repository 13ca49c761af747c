package simulation

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/test/tier"
)

var (
	lives     = flag.Uint64("lives", tier.Size[uint64](1, 6), "how many random lives to run")
	firstLife = flag.Uint64("first-life", 0, "the seed of the first life")
	lifeSteps = flag.Int("life-steps", 8, "how many steps each life has")
)

// forEachSeed runs a life for each seed of the flags. The full tier adds the seeds that once found a fault.
func forEachSeed(t *testing.T, life func(*testing.T, uint64), onceFailed ...uint64) {
	var seeds []uint64
	if *firstLife == 0 {
		seeds = tier.Size(nil, onceFailed)
	}
	for i := range *lives {
		seeds = append(seeds, *firstLife+i)
	}
	test := t.Name()
	for _, seed := range slices.Compact(slices.Sorted(slices.Values(seeds))) {
		t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) {
			t.Cleanup(func() {
				if t.Failed() {
					t.Logf("to repeat these steps: make lives ONLY=%s FIRST=%d LIVES=1", test, seed)
				}
			})
			life(t, seed)
		})
	}
}

// TestRandomLives finds faults where features meet. A repository that uses them all goes through random edits, reverts,
// failing commits, drains, restarts and rebuilds. lives_checks_test.go has what must hold after each step.
//
// To add a feature, use it in testdata/lives, and add a step that changes it to lives_steps_test.go.
func TestRandomLives(t *testing.T) {
	t.Parallel()
	forEachSeed(t, func(t *testing.T, seed uint64) {
		t.Parallel()
		inVirtualTime(t, func(t *testing.T) {
			l := newLife(t, seed)
			for range *lifeSteps {
				l.randomStep()
			}
			l.finish()
			l.sufferOnDatabaseNode()
			l.retireNode()
		})
	}, 10009, 10026, 10098, 10353, 31092)
}

// life is a cluster, its repository, and what its user knows about them.
type life struct {
	t        *testing.T
	random   *rand.Rand
	repo     *lifeRepo
	cluster  *lifeCluster
	observer *observer
	linter   load.Loader
	key      *lifeKey

	kubeconfig string // the auditor's

	current  variables   // variables of the last accepted commit
	history  []variables // variables of the earlier commits
	lastGood variables   // variables of the last commit with which everything ran
	rejected bool        // the branch's head was rejected or held
	healthy  bool        // everything has run as declared since the last step
	journal  []string    // the steps so far
	output   strings.Builder
}

func newLife(t *testing.T, seed uint64) *life {
	time.Sleep(2 * 365 * 24 * time.Hour) // virtual time begins in 2000, which is too early for manual runs
	l := &life{t: t, random: rand.New(rand.NewPCG(seed, 25)), repo: newLifeRepo(t)}
	l.current = firstVariables().with("rollback", strconv.FormatBool(l.random.IntN(3) == 0))
	if seed%2 == 0 {
		l.key = newLifeKey(t)
	}
	l.repo.commit(l.files(l.current), "begin")
	l.cluster = newLifeCluster(t, l.repo.dir, l.key)
	if hasThreeServers(seed) {
		l.cluster.useThreeServers()
	}
	l.observer = newObserver(t, l.cluster)
	l.kubeconfig = l.writeKubeconfig()
	l.cluster.start()
	l.note("begin with rollback: %s, with a key: %t", l.current["rollback"], l.key != nil)
	l.settle()
	l.check()
	return l
}

// hasThreeServers reports whether a life has three servers. That takes longer, so half of the lives have one.
func hasThreeServers(seed uint64) bool { return seed%4 >= 2 }

func (l *life) note(format string, args ...any) {
	l.journal = append(l.journal, time.Now().Format(time.TimeOnly)+" "+fmt.Sprintf(format, args...))
}

func (l *life) view() *state.Snapshot { return l.cluster.server.Load().Store.View() }

// randomStep takes one step. Sometimes the next one follows before the cluster has come to rest.
func (l *life) randomStep() {
	verify := l.pickStep()(l)
	l.healthy = false
	if l.random.IntN(4) == 0 {
		time.Sleep(time.Duration(l.random.Int64N(int64(8 * time.Second))))
	} else if l.settle(); l.healthy && verify != nil {
		verify()
	}
	l.check()
}

// finish deploys the last good commit again, and checks that everything works then.
func (l *life) finish() {
	l.commit(l.lastGood, "return to the last good commit")
	l.settle()
	if l.current.has("backup") && l.healthy {
		since := time.Now()
		if !l.await(2*maxBackupMinutes*time.Minute, func() bool { return l.observer.backedUpSince(since) }) {
			l.t.Error("the CronJob no longer runs")
		}
	}
	l.check()
}

// retireNode drains the node of the database, so that each life moves a volume.
func (l *life) retireNode() {
	old, ok := l.observer.volumeOf("data-db-0")
	if !ok || !l.current.has("db") || slices.ContainsFunc(lifeNodes, l.current.drains) {
		return
	}
	l.commit(l.current.with(old.node, drainedSpec), "retire the database's node")
	l.settle()
	if now, _ := l.observer.volumeOf("data-db-0"); now.node == old.node || !l.observer.exists(old) {
		l.t.Errorf("the database is on %v, want it on the other node, and %v kept", now, old)
	}
	l.check()
}

const (
	// recoveryLimit is longer than the ten minutes that a StatefulSet gives a Pod to become Ready.
	recoveryLimit = 15 * time.Minute
	// failureTime is enough for a Job to fail, or for a Deployment to miss its deadline.
	failureTime = 90 * time.Second
)

// settle waits until the cluster has come to rest. If nothing stands in the way, everything must run by then.
func (l *life) settle() {
	if l.rejected || l.current.isBroken() {
		time.Sleep(failureTime)
		return
	}
	if l.healthy = l.await(recoveryLimit, func() bool { return l.missing() == "" }); !l.healthy {
		l.t.Errorf("the cluster does not recover: %s", l.missing())
		return
	}
	l.lastGood = l.current
	l.observer.atRest(l.current)
}

// await reports whether done becomes true within limit. It must be true twice in a row, because a status may be stale.
func (l *life) await(limit time.Duration, done func() bool) bool {
	wasDone := false
	for deadline := time.Now().Add(limit); time.Now().Before(deadline); {
		time.Sleep(3 * time.Second)
		synctest.Wait()
		isDone := done()
		if isDone && wasDone {
			return true
		}
		wasDone = isDone
	}
	return false
}

// check fails the test if something is wrong, and prints the steps that led there.
func (l *life) check() {
	synctest.Wait()
	l.checkLastGoodIsAccepted()
	l.checkConfigExists()
	l.checkNothingIsDeferred()
	l.checkNoLeak()
	l.checkHealth()
	l.checkAlerts()
	l.checkNothingIsDisconnected()
	l.observer.checkDataIsKept()
	if !l.t.Failed() {
		return
	}
	l.t.Logf("steps:\n%s", strings.Join(l.journal, "\n"))
	for rev := range state.List[*object.Revision](l.view(), "") {
		status := rev.Status
		l.t.Logf("revision %d, %q: %s %s %v", rev.Spec.Sequence, rev.Spec.Subject, status.Phase, status.Message,
			status.Problems)
	}
	for pod := range state.List[*corev1.Pod](l.view(), "") {
		l.t.Logf("pod %s on %s: %s, %s, ready: %t %s", pod.Name, pod.Spec.NodeName, pod.Spec.Containers[0].Image,
			pod.Status.Phase, podstatus.PodReady(pod), waitingReason(pod))
	}
	for task := range state.List[*object.VolumeTask](l.view(), "") {
		l.t.Logf("task %s: %s on %s: %s %s", task.Name, task.Spec.Step, task.Spec.Node, task.Spec.Waiting,
			task.Status.Error)
	}
	if testing.Verbose() {
		l.t.Logf("output:\n%s", &l.output)
	}
	l.t.FailNow()
}
