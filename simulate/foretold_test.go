package simulate_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/state"
)

// app is a workload of a random repository.
type app struct {
	stateful bool
	data     bool // it has a claim, or one for each Pod if it is stateful
	replicas int
	image    int
	cpu      int    // requested by each Pod, in tenths
	zone     string // of the nodes that it wants; "" for any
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

// changeSome changes one to three of the applications as people do.
func changeSome(random *rand.Rand, apps map[string]app) {
	for range 1 + random.IntN(3) {
		name := fmt.Sprintf("app-%d", random.IntN(6))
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

// fates is what becomes of Pods: how many stay and go, and how many new ones each node gets, "" for those that fit
// nowhere. Released are the claims that lose their volume.
type fates struct {
	Kept, Gone int
	New        map[string]int
	Released   []string
}

func foretold(report plan.Report) fates {
	pods := report.Pods
	out := fates{Kept: pods.Kept, Gone: pods.Replaced + pods.Deleted, New: map[string]int{}}
	for _, w := range pods.Workloads {
		for _, n := range w.Nodes {
			out.New[n.Node] += n.Pods
		}
		for _, u := range w.Unschedulable {
			out.New[""] += u.Pods
		}
	}
	for _, v := range report.Volumes {
		out.Released = append(out.Released, v.Claim)
	}
	return out
}

func happened(before, after state.Reader) fates {
	out, was := fates{New: map[string]int{}}, map[types.UID]bool{}
	for pod := range state.List[*corev1.Pod](before, "") {
		was[pod.UID] = true
	}
	for pod := range state.List[*corev1.Pod](after, "") {
		if was[pod.UID] {
			out.Kept++
		} else {
			out.New[pod.Spec.NodeName]++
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

// P8: in any cluster, a commit makes, keeps and removes the Pods that its plan named, and on the same nodes. The clock
// stands still: where two rollouts compete for the last room, the older Pod gets it.
func TestP8RandomChangesDoWhatTheirPlansForetold(t *testing.T) {
	replaced, released := 0, 0
	for seed := range uint64(300) {
		synctest.Test(t, func(t *testing.T) {
			want, got := foretellAndDo(t, rand.New(rand.NewPCG(seed, 16)))
			if diff := cmp.Diff(want, got); diff != "" {
				t.Errorf("seed %d (-foretold +happened):\n%s", seed, diff)
			}
			if got.Gone > 0 && len(got.New) > 0 {
				replaced++
			}
			released += len(got.Released)
		})
	}
	if replaced < 50 || released < 10 {
		t.Errorf("only %d of the changes replaced Pods, and only %d volumes were released", replaced, released)
	}
}

// foretellAndDo plans a random change of a random cluster, and then carries it out.
func foretellAndDo(t *testing.T, random *rand.Rand) (want, got fates) {
	apps := map[string]app{}
	for i := range 1 + random.IntN(5) {
		apps[fmt.Sprintf("app-%d", i)] = randomApp(random)
	}
	s := clusterWith(t, randomNodes(random), manifestsOf(apps)...)
	changeSome(random, apps)
	want = foretold(run(t, s, manifestsOf(apps)...))
	before := s.View()
	carryOut(t, s, manifestsOf(apps)...)
	return want, happened(before, s.View())
}
