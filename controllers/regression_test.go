package controllers_test

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/controllers/endpoints"
	"github.com/mainstay-cluster/mainstay/controllers/loadbalancer"
	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/listening"
	"github.com/mainstay-cluster/mainstay/internal/object/podproblem"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// site is a host, two Deployments and their Services. The tag of an image is the port that it listens on.
const site = `
{apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: {name: shop}, spec: {rules: [{host: shop.example.com,
  http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}]}}]}}
---
{apiVersion: v1, kind: Service, metadata: {name: web}, spec: {selector: {app: web},
  ports: [{name: http, port: 80, targetPort: 8080}, {name: unserved, port: 9100}]}}
---
{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: db},
  spec: {podSelector: {matchLabels: {app: db}}, ingress: [{ports: [{port: 5000, endPort: 6000}]}]}}
` + siteDB + siteWeb

const siteDB = `---
{apiVersion: v1, kind: Service, metadata: {name: db}, spec: {selector: {app: db}, ports: [{port: 5432}]}}
---
{apiVersion: apps/v1, kind: Deployment, metadata: {name: db}, spec: {selector: {matchLabels: {app: db}},
  template: {metadata: {labels: {app: db}}, spec: {containers: [{name: app, image: "postgres:5432"}]}}}}
`

const siteWeb = `---
{apiVersion: apps/v1, kind: Deployment, metadata: {name: web}, spec: {replicas: 1, selector: {matchLabels: {app: web}},
  template: {metadata: {labels: {app: web}},
    spec: {containers: [{name: app, image: "web:8080", env: [{name: DB_URL, value: "tcp://db:5432"}]}]}}}}
`

// newSite returns a cluster in which site has converged.
func newSite(t *testing.T, spec object.ClusterSpec) *repo {
	r := newRepo(t, spec)
	r.onStart = r.runProgram
	r.startControllers(endpoints.Controller(), loadbalancer.Controller())
	r.editSite()
	r.mustHavePhase(object.RevisionConverged)
	r.advanceClock(time.Hour)
	return r
}

// editSite commits site with pairs of old and new text replaced.
func (r *repo) editSite(pairs ...string) {
	r.t.Helper()
	pairs = append(pairs, "metadata: {name:", "metadata: {namespace: default, name:")
	r.commit(strings.Split(strings.NewReplacer(pairs...).Replace(site), "---")...)
}

func (r *repo) runProgram(pod *corev1.Pod) {
	now := metav1.NewTime(r.now)
	_, tag, _ := strings.Cut(pod.Spec.Containers[0].Image, ":")
	var sockets []netip.AddrPort
	if socket, err := netip.ParseAddrPort("0.0.0.0:" + tag); err == nil {
		sockets = append(sockets, socket)
	}
	running := corev1.ContainerState{Running: &corev1.ContainerStateRunning{StartedAt: now}}
	pod.Status.PodIP = fmt.Sprint("10.0.0.", len(r.started))
	pod.Status.ContainerStatuses = []corev1.ContainerStatus{{Name: "app", Ready: true, State: running}}
	pod.Status.Conditions = []corev1.PodCondition{
		{Type: corev1.PodReady, Status: corev1.ConditionTrue, LastTransitionTime: now},
		listening.Condition(sockets, r.now),
	}
}

func (r *repo) changePod(image string, change func(*corev1.PodStatus)) {
	r.t.Helper()
	pod := r.running(image)
	change(&pod.Status)
	statetest.Update(r.t, r.store, func(tx *state.Txn) { tx.SetStatus(pod) })
	r.run()
}

func (r *repo) listen(image, socket string) {
	r.changePod(image, func(s *corev1.PodStatus) {
		s.Conditions[1] = listening.Condition([]netip.AddrPort{netip.MustParseAddrPort(socket)}, r.now)
	})
}

// crashAgain makes a container crash for the third time, a second from now.
func (r *repo) crashAgain(image string) {
	r.now = r.now.Add(time.Second)
	r.changePod(image, func(s *corev1.PodStatus) {
		c := corev1.ContainerStatus{Name: "app", RestartCount: 2}
		c.State.Waiting = &corev1.ContainerStateWaiting{Reason: podproblem.CrashLoop}
		exit := &corev1.ContainerStateTerminated{ExitCode: 1, StartedAt: metav1.NewTime(r.now)}
		c.LastTerminationState.Terminated = exit
		s.ContainerStatuses, s.Conditions = []corev1.ContainerStatus{c}, nil
	})
}

func TestP15CommitThatMakesSomethingWorseIsRolledBack(t *testing.T) {
	for name, tc := range map[string]struct{ right, wrong, cause string }{
		"selector":   {"selector: {app: web}", "selector: {app: wbe}", "is down → Service default/web selects no"},
		"unrouted":   {"selector: {app: db}", "selector: {app: bd}", "Service default/db selects no workload"},
		"other Pods": {"selector: {app: web}", "selector: {app: db}", "to port 8080: it listens on 5432"},
		"port":       {"targetPort: 8080", "targetPort: 80", "to port 80: it listens on 8080"},
		"named port": {"targetPort: 8080", "targetPort: htp", "none of its Pods has a port of that name"},
		"route":      {"number: 80", "number: 9100", "shop.example.com is down → Service default/web sends to port"},
	} {
		t.Run(name, func(t *testing.T) {
			r := newSite(t, object.ClusterSpec{RollbackOnFailure: new(true)})
			r.editSite(tc.right, tc.wrong)
			r.advanceClock(20 * time.Second)
			r.mustHavePhase(object.RevisionFailed, tc.cause, "changed at 2.yaml:")
			r.mustHaveReturnedTo("r1")
		})
	}
}

// The ways in which web can declare that it needs db, as arguments of editSite.
var (
	usesDB = []string{
		"{metadata: {labels: {app: web}},", "{metadata: {labels: {app: web}, annotations: {mainstay.dev/uses: db}},",
	}
	startsAfterDB = []string{
		"Deployment, metadata: {name: web}",
		"Deployment, metadata: {namespace: default, name: web, annotations: {mainstay.dev/after: Deployment/db}}",
	}
)

func TestP18BrokenConnectionFailsACommitOnlyIfItIsDeclared(t *testing.T) {
	const blocked = "cannot reach Service default/db → NetworkPolicy default/db"
	policy := []string{"endPort: 6000", "endPort: 5001"}
	rename := []string{"Service, metadata: {name: db}", "Service, metadata: {namespace: default, name: pg}"}
	for name, tc := range map[string]struct {
		declaration, mistake []string
		cause                string
	}{
		"a policy":               {usesDB, policy, blocked},
		"a policy, and an order": {startsAfterDB, policy, blocked},
		"a wrong port":           {startsAfterDB, []string{"db:5432", "db:5433"}, "the Service does not have"},
		"a renamed Service":      {usesDB, rename, "no Service has that name any more"},
	} {
		t.Run(name+", guessed", func(t *testing.T) {
			r := newSite(t, object.ClusterSpec{RollbackOnFailure: new(true)})
			r.editSite(tc.mistake...)
			r.advanceClock(time.Minute)
			r.mustHavePhase(object.RevisionConverged, "warning: Deployment default/web cannot reach", tc.cause)
		})
		t.Run(name+", declared", func(t *testing.T) {
			r := newSite(t, object.ClusterSpec{RollbackOnFailure: new(true)})
			r.editSite(tc.declaration...)
			r.mustHavePhase(object.RevisionConverged)
			r.editSite(slices.Concat(tc.declaration, tc.mistake)...)
			r.advanceClock(time.Minute)
			r.mustHavePhase(object.RevisionFailed, tc.cause, "changed at")
			r.mustHaveReturnedTo("r2")
		})
	}
}

func (r *repo) mustHaveReturnedTo(name string) {
	r.t.Helper()
	active := state.Key{Name: tables.Cluster(r.store.View()).Status.Revision}
	rev, _ := state.Get[*object.Revision](r.store.View(), active)
	if rev.Name != name || rev.Status.Phase != object.RevisionConverged {
		r.t.Errorf("%s is active: %+v", rev.Name, rev.Status)
	}
}

func TestIntendedChangesConvergeImmediately(t *testing.T) {
	const aliasOfDB = `spec: {hostAliases: [{ip: 192.0.2.1, hostnames: [db2]}], containers: [{name: app, image: "web`
	for name, pairs := range map[string][]string{
		"scaled to zero":            {"replicas: 1", "replicas: 0"},
		"workload removed":          {siteWeb, "", "name: http", "name: www"},
		"port changed on both ends": {"8080", "8081", "5432", "5433"},
		"database moved elsewhere":  {"//db:", "//db.example.com:"},
		"host with an alias":        {"//db:", "//db2:", "spec: {containers: [{name: app, image: \"web", aliasOfDB},
		"dependency removed":        {siteDB, ""},
		"another unserved port":     {"9100", "9200"},
	} {
		t.Run(name, func(t *testing.T) {
			r := newSite(t, object.ClusterSpec{})
			r.editSite(pairs...)
			r.mustHavePhase(object.RevisionConverged)
		})
	}
}

func TestSimilarHostIsOnlyAWarning(t *testing.T) {
	r := newSite(t, object.ClusterSpec{RollbackOnFailure: new(true)})
	r.editSite("//db:5432", "//bd:5432")
	r.mustHavePhase(object.RevisionConverged, "warning: Deployment default/web no longer names Service default/db")
}

func TestP16BrokenServiceFailsOnlyCommitsThatAffectIt(t *testing.T) {
	r := newSite(t, object.ClusterSpec{})
	for _, typo := range []string{"wbe", "wbb"} {
		r.editSite("selector: {app: web}", "selector: {app: "+typo+"}")
		r.mustHavePhase(object.RevisionFailed, "selects no workload")
	}
	r.editSite("selector: {app: web}", "selector: {app: wbb}", "postgres:", "pg:")
	r.mustHavePhase(object.RevisionConverged)
}

func TestP15CommitInheritsWhatItsPredecessorMustProve(t *testing.T) {
	r := newSite(t, object.ClusterSpec{})
	r.editSite("web:8080", "web:8081")
	r.mustHavePhase(object.RevisionActive)
	r.editSite("web:8080", "web:8081")
	r.startControllers(endpoints.Controller())
	r.advanceClock(time.Minute)
	r.mustHavePhase(object.RevisionFailed, "it listens on 8081", "changed at 2.yaml:")
}

func TestSlowProgramWithoutProbeIsAwaited(t *testing.T) {
	r := newSite(t, object.ClusterSpec{})
	r.editSite("web:8080", "web:slow")
	r.advanceClock(9 * time.Minute)
	r.mustHavePhase(object.RevisionActive, "does not listen on port 8080 yet")
	r.listen("web:slow", "0.0.0.0:8080")
	r.mustHavePhase(object.RevisionConverged)
}

func TestCrashFailsCommitOnlyAfterTheOthersHaveStarted(t *testing.T) {
	r := newSite(t, object.ClusterSpec{})
	r.editSite("web:8080", "web:new", "postgres:5432", "postgres:slow")
	r.advanceClock(time.Minute)
	r.crashAgain("web:new")
	r.mustHavePhase(object.RevisionActive)
	r.listen("postgres:slow", "0.0.0.0:5432")
	r.mustHavePhase(object.RevisionActive)
	r.crashAgain("web:new")
	r.mustHavePhase(object.RevisionFailed, "runs its old Pods", "keeps crashing")
}

func TestCrashWhileAnUnchangedDependencyRestartsFailsNoCommit(t *testing.T) {
	r := newSite(t, object.ClusterSpec{})
	r.editSite("web:8080", "web:new")
	r.advanceClock(time.Minute)
	r.changePod("postgres:5432", func(s *corev1.PodStatus) {
		s.Conditions[0].LastTransitionTime = metav1.NewTime(r.now.Add(2 * time.Second))
	})
	r.crashAgain("web:new")
	r.mustHavePhase(object.RevisionActive)
}

func TestWorkloadThatLosesItsNodeFailsNoOtherCommit(t *testing.T) {
	r := newSite(t, object.ClusterSpec{})
	r.editSite("web:8080", "web:slow")
	lost := nodeThatIsReady("n2")
	lost.Status.Conditions[0].Status = corev1.ConditionUnknown
	db := r.running("postgres:5432")
	db.Spec.NodeName = lost.Name
	statetest.Put(t, r.store, lost)
	statetest.Update(t, r.store, func(tx *state.Txn) { tx.Update(db) })
	r.changePod("postgres:5432", func(s *corev1.PodStatus) {
		s.Conditions[0].Status, s.Conditions[0].LastTransitionTime = corev1.ConditionFalse, metav1.NewTime(r.now)
	})
	r.listen("web:slow", "0.0.0.0:8080")
	r.mustHavePhase(object.RevisionConverged, "not affected by this commit: Deployment default/db")
}

func TestP15MonitorFollowsClosedPortsAndPolicies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newSite(t, object.ClusterSpec{})
		r.editSite(startsAfterDB...)
		time.Sleep(time.Until(r.now) + time.Hour)
		monitor := health.NewMonitor(r.store)
		expect := func(want health.State, cause string) {
			t.Helper()
			if got := monitor.Current().Report(nil); got.State != want || !strings.Contains(got.Cause, cause) {
				t.Fatalf("the cluster is %s: %s; want %s: %s", got.State, got.Cause, want, cause)
			}
		}
		expect(health.Healthy, "")
		for _, socket := range []string{"127.0.0.1:8080", "[::]:8080"} {
			r.listen("web:8080", socket)
			expect(health.Down, "refuses connections to port 8080: it listens on "+socket)
		}
		r.listen("web:8080", "0.0.0.0:8080")
		expect(health.Healthy, "")
		r.editSite(append(startsAfterDB, "endPort: 6000", "endPort: 5001")...)
		expect(health.Degraded, "NetworkPolicy default/db does not allow")
		r.editSite("podSelector: {matchLabels: {app: db}}", "podSelector: {}")
		expect(health.Healthy, "") // the only router is on the Pod's own node
		router := nodeThatIsReady("n2")
		router.Spec.PodCIDR = "10.0.1.0/24"
		statetest.Put(t, r.store, router)
		expect(health.Degraded, "does not allow the routers to connect to port 8080")
	})
}
