package simulate_test

import (
	"context"
	"flag"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/prometheus/client_golang/prometheus"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/plan/effect"
	"github.com/mainstay-cluster/mainstay/plan/simulate"
	"github.com/mainstay-cluster/mainstay/sched"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/test/tier"
)

var pairs = flag.Uint64("pairs", tier.Size[uint64](20, 300), "number of random clusters and changes to test")

// app is a workload of a random repository.
type app struct {
	stateful bool
	data     bool // it has a claim, or one for each Pod if it is stateful
	replicas int
	image    int
	cpu      int    // requested by each Pod, in tenths
	zone     string // the zone that its Pods select; "" for any
	service  bool
}

func (a app) manifests(name string) (out []string) {
	text := deploy(name, fmt.Sprintf("%s:%d", name, a.image), a.replicas)
	if a.stateful {
		text = stateful(name, fmt.Sprintf("%s:%d", name, a.image), a.replicas, 0)
	}
	resources := fmt.Sprintf("resources: {requests: {cpu: %dm}}}]", a.cpu*100)
	text = strings.Replace(text, "}]", ", "+resources, 1)
	if a.zone != "" {
		text = strings.Replace(text, "spec: {containers", "spec: {nodeSelector: {zone: "+a.zone+"}, containers", 1)
	}
	const claim = "spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}"
	switch {
	case a.data && a.stateful:
		text += "  volumeClaimTemplates: [{metadata: {name: data}, " + claim + "]\n"
	case a.data:
		const volume = "volumes: [{name: data, persistentVolumeClaim: {claimName: %s}}], containers:"
		text = strings.Replace(text, "containers:", fmt.Sprintf(volume, name), 1)
		out = append(out, "{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: "+name+
			", namespace: default}, "+claim)
	}
	if a.service {
		const service = "{apiVersion: v1, kind: Service, metadata: {name: %[1]s, namespace: default}, " +
			"spec: {selector: {app: %[1]s}, ports: [{port: 80}]}}"
		out = append(out, fmt.Sprintf(service, name))
	}
	return append(out, text)
}

func randomApp(random *rand.Rand) app {
	return app{
		stateful: random.IntN(3) == 0,
		data:     random.IntN(3) == 0,
		replicas: random.IntN(6),
		image:    random.IntN(3),
		cpu:      1 + random.IntN(5),
		zone:     []string{"", "", "", "a", "b"}[random.IntN(5)],
		service:  random.IntN(2) == 0,
	}
}

// changeSome changes one to four of the applications as users do.
func changeSome(random *rand.Rand, apps map[string]app) {
	for _, i := range random.Perm(6)[:1+random.IntN(4)] {
		name := fmt.Sprintf("app-%d", i)
		a, ok := apps[name]
		switch choice := random.IntN(6); {
		case !ok:
			a = randomApp(random)
		case choice == 0:
			delete(apps, name)
			continue
		case choice == 1:
			a.replicas = random.IntN(8)
		case choice == 2:
			a.cpu = 1 + random.IntN(5)
		case choice == 3:
			a.zone = []string{"", "a", "b"}[random.IntN(3)]
		default:
			a.image++
		}
		apps[name] = a
	}
}

func manifestsOf(apps map[string]app) []string {
	out := []string{"{apiVersion: v1, kind: ConfigMap, metadata: {name: always, namespace: default}}"}
	for _, name := range slices.Sorted(maps.Keys(apps)) {
		out = append(out, apps[name].manifests(name)...)
	}
	return out
}

func randomNodes(random *rand.Rand) []object.Object {
	var names []string
	for i := range 2 + random.IntN(5) {
		names = append(names, fmt.Sprintf("n%d", i))
	}
	objects := nodes(names...)
	for _, obj := range objects {
		if node, ok := obj.(*corev1.Node); ok {
			node.Labels = map[string]string{"zone": []string{"a", "b"}[random.IntN(2)]}
			node.Status.Allocatable = corev1.ResourceList{
				corev1.ResourcePods: resource.MustParse(fmt.Sprint(3 + random.IntN(6))),
				corev1.ResourceCPU:  resource.MustParse(fmt.Sprint(1 + random.IntN(4))),
			}
		}
	}
	return objects
}

// outcome counts the Pods that stay and go, and the new ones by workload and node. The node is "" for Pods that fit
// nowhere. Released lists the claims that lose their volume.
type outcome struct {
	Kept, Gone int
	New        map[string]int
	Released   []string
}

func predictedOutcome(report effect.Report) outcome {
	pods := report.Pods
	out := outcome{Kept: pods.Kept, Gone: pods.Replaced + pods.Deleted, New: map[string]int{}}
	for _, w := range pods.Workloads {
		pending := w.Created + w.Replaced // a rollout that lacks a node creates no Pod
		for _, n := range w.Nodes {
			pending -= n.Pods
			out.New[w.Name+" on "+n.Node] += n.Pods
		}
		for _, u := range w.Unschedulable {
			if pending > 0 {
				out.New[w.Name+" on "] += u.Pods
			}
		}
	}
	for _, v := range report.Volumes {
		out.Released = append(out.Released, v.Claim)
	}
	return out
}

func actualOutcome(before, after state.Reader) outcome {
	out, was := outcome{New: map[string]int{}}, map[types.UID]bool{}
	for pod := range state.List[*corev1.Pod](before, "") {
		was[pod.UID] = true
	}
	for pod := range state.List[*corev1.Pod](after, "") {
		if was[pod.UID] {
			out.Kept++
		} else {
			out.New[pod.Labels["app"]+" on "+pod.Spec.NodeName]++
		}
	}
	out.Gone = len(was) - out.Kept
	for claim := range state.List[*corev1.PersistentVolumeClaim](before, "") {
		_, exists := state.Get[*corev1.PersistentVolumeClaim](after, state.KeyOf(claim))
		if claim.Spec.VolumeName != "" && !exists {
			out.Released = append(out.Released, claim.Name)
		}
	}
	return out
}

// P8: in any cluster, a commit creates, keeps and removes the Pods that its plan named, and on the same nodes.
func TestP8RandomChangesMatchTheirPlans(t *testing.T) {
	replaced, released := 0, 0
	for seed := range *pairs {
		var want, got outcome
		synctest.Test(t, func(t *testing.T) { want, got = planAndApply(t, rand.New(rand.NewPCG(seed, 16))) })
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("seed %d (-predicted +actual):\n%s", seed, diff)
		}
		if got.Gone > 0 && len(got.New) > 0 {
			replaced++
		}
		released += len(got.Released)
	}
	if n := int(*pairs); replaced < n/6 || released < max(1, n/30) {
		t.Errorf("only %d of the changes replaced Pods, and only %d volumes were released", replaced, released)
	}
}

// planAndApply plans a random change of a random cluster, and then applies it.
func planAndApply(t *testing.T, random *rand.Rand) (want, got outcome) {
	apps := map[string]app{}
	for i := range 1 + random.IntN(5) {
		apps[fmt.Sprintf("app-%d", i)] = randomApp(random)
	}
	s := clusterWith(t, randomNodes(random), manifestsOf(apps)...)
	changeSome(random, apps)
	want = predictedOutcome(runPlan(t, s, manifestsOf(apps)...))
	before := s.View()
	applyAsLeader(t, s, random, manifestsOf(apps)...)
	return want, actualOutcome(before, s.View())
}

// applyAsLeader applies a commit as a leader does: the scheduler and each controller run concurrently. All controllers
// and agents are slow by random amounts, so that workloads overtake each other.
func applyAsLeader(t *testing.T, s *state.Store, random *rand.Rand, manifests ...string) {
	ctx, cancel := context.WithCancel(t.Context())
	var loops sync.WaitGroup
	defer loops.Wait()
	defer cancel()
	registry, log := prometheus.NewRegistry(), slog.New(slog.DiscardHandler)
	metrics, commits := engine.NewMetrics(registry), sched.NewCommits()
	loops.Go(func() { _ = sched.Run(ctx, s, commits, log, sched.NewMetrics(registry)) })
	for _, c := range append(simulate.Agents(), liveCluster().Controllers...) {
		c = withRandomDelay(c, random.Uint64())
		loops.Go(func() { _ = c.Run(ctx, s, log, metrics) })
	}
	time.Sleep(time.Minute)
	objects := desired(t, manifests...)
	p, _ := plan.Compute(objects, liveCluster().Rules, s.View())
	if forecast := simulate.Forecaster(s.View(), liveCluster(), objects, &p); forecast != nil {
		commits.Announce(forecast)
	}
	if err := simulate.Activate(ctx, s, liveCluster(), objects); err != nil {
		t.Fatal(err)
	}
	time.Sleep(time.Minute)
	synctest.Wait()
}

// withRandomDelay returns a controller that reconciles each key up to 100 ms late.
func withRandomDelay(c engine.Controller, seed uint64) engine.Controller {
	random, reconcile := rand.New(rand.NewPCG(seed, 0)), c.Reconcile
	due := map[state.Key]time.Time{}
	c.Workers = 1
	c.Reconcile = func(tx *state.Txn, key state.Key, now time.Time) (time.Duration, error) {
		if due[key].IsZero() {
			due[key] = now.Add(time.Duration(random.Int64N(int64(100 * time.Millisecond))))
		}
		if wait := due[key].Sub(now); wait > 0 {
			return wait, nil
		}
		delete(due, key)
		return reconcile(tx, key, now)
	}
	return c
}
