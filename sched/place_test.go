package sched

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

// placeCase is a Pod to place in a cluster of nodes and Pods.
type placeCase struct {
	have []object.Object
	pod  *corev1.Pod
	want string  // the node; "" for none
	why  Reasons // if there is none
}

func cluster(objects ...object.Object) []object.Object { return objects }

func testPlace(t *testing.T, cases map[string]placeCase) {
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			s := statetest.New(t, tc.have...)
			got, why := Place(NewView(s.View()), tc.pod)
			if got != tc.want {
				t.Errorf("node = %q, want %q (%v)", got, tc.want, why)
			}
			if diff := cmp.Diff(tc.why, why); diff != "" {
				t.Errorf("reasons (-want +got):\n%s", diff)
			}
		})
	}
}

func TestPlaceNeedsRoomForAllRequests(t *testing.T) {
	testPlace(t, map[string]placeCase{
		"exactly what is free": {
			have: cluster(
				aNode("a"),
				aPod("x", on("a"), asks("cpu", "3", "memory", "7Gi", "ephemeral-storage", "9Gi")),
			),
			pod:  aPod("p", asks("cpu", "1", "memory", "1Gi", "ephemeral-storage", "1Gi")),
			want: "a",
		},
		"too little cpu": {
			have: cluster(aNode("a"), aPod("x", on("a"), asks("cpu", "3"))),
			pod:  aPod("p", asks("cpu", "1001m")),
			why:  Reasons{"Insufficient cpu": 1},
		},
		"too little memory": {
			have: cluster(aNode("a"), aPod("x", on("a"), asks("memory", "7Gi"))),
			pod:  aPod("p", asks("memory", "1025Mi")),
			why:  Reasons{"Insufficient memory": 1},
		},
		"too little disk": {
			have: cluster(aNode("a"), aPod("x", on("a"), asks("ephemeral-storage", "9Gi"))),
			pod:  aPod("p", asks("ephemeral-storage", "1025Mi")),
			why:  Reasons{"Insufficient ephemeral-storage": 1},
		},
		"too little of several": {
			have: cluster(aNode("a")),
			pod:  aPod("p", asks("cpu", "5", "memory", "9Gi", "ephemeral-storage", "11Gi")),
			why:  Reasons{"Insufficient cpu": 1, "Insufficient memory": 1, "Insufficient ephemeral-storage": 1},
		},
		"no requests on an overcommitted node": {
			have: cluster(
				aNode("a"),
				aPod("x", on("a"), asks("cpu", "5", "memory", "9Gi", "ephemeral-storage", "11Gi")),
			),
			pod:  aPod("p"),
			want: "a",
		},
		"the last Pod that may run": {
			have: cluster(aNode("a", has("pods", "2")), aPod("x", on("a"))),
			pod:  aPod("p"),
			want: "a",
		},
		"too many Pods": {
			have: cluster(aNode("a", has("pods", "1")), aPod("x", on("a"))),
			pod:  aPod("p"),
			why:  Reasons{"Too many pods": 1},
		},
		"finished Pods use nothing": {
			have: cluster(aNode("a"), aPod("x", on("a"), asks("cpu", "4"), in(corev1.PodSucceeded))),
			pod:  aPod("p", asks("cpu", "4")),
			want: "a",
		},
		"the largest init container counts": {
			have: cluster(aNode("a")),
			pod:  aPod("p", asks("cpu", "1"), initAsks("cpu", "5")),
			why:  Reasons{"Insufficient cpu": 1},
		},
		"init containers run one after the other": {
			have: cluster(aNode("a")),
			pod:  aPod("p", asks("cpu", "1"), initAsks("cpu", "4"), initAsks("cpu", "4")),
			want: "a",
		},
		"overhead counts": {
			have: cluster(aNode("a")),
			pod:  aPod("p", asks("cpu", "4"), func(p *corev1.Pod) { p.Spec.Overhead = amounts("cpu", "1m") }),
			why:  Reasons{"Insufficient cpu": 1},
		},
	})
}

func TestPlaceNeedsExtendedResources(t *testing.T) {
	testPlace(t, map[string]placeCase{
		"only one node has it": {
			have: cluster(aNode("a"), aNode("b", has("example.org/gpu", "1"))),
			pod:  aPod("p", asks("example.org/gpu", "1")),
			want: "b",
		},
		"another Pod has taken it": {
			have: cluster(aNode("a", has("example.org/gpu", "1")), aPod("x", on("a"), asks("example.org/gpu", "1"))),
			pod:  aPod("p", asks("example.org/gpu", "1")),
			why:  Reasons{"Insufficient example.org/gpu": 1},
		},
		"huge pages": {
			have: cluster(aNode("a", has("hugepages-2Mi", "2Mi")), aNode("b", has("hugepages-1Gi", "1Gi"))),
			pod:  aPod("p", asks("hugepages-2Mi", "4Mi")),
			why:  Reasons{"Insufficient hugepages-2Mi": 2},
		},
		"none is wanted": {
			have: cluster(aNode("a"), aPod("x", on("a"), asks("example.org/gpu", "1"))),
			pod:  aPod("p", asks("example.org/gpu", "0")),
			want: "a",
		},
		"the node has lost it": {
			have: cluster(aNode("a"), aPod("x", on("a"), asks("example.org/gpu", "1"))),
			pod:  aPod("p", asks("example.org/gpu", "1")),
			why:  Reasons{"Insufficient example.org/gpu": 1},
		},
	})
}

func TestPlaceNeedsFreeHostPorts(t *testing.T) {
	listensWith := func(port int32, change podOption) podOption {
		return func(p *corev1.Pod) {
			listens("", port)(p)
			change(p)
		}
	}
	overUDP := func(p *corev1.Pod) { p.Spec.Containers[0].Ports[0].Protocol = corev1.ProtocolUDP }
	noProtocol := func(p *corev1.Pod) { p.Spec.Containers[0].Ports[0].Protocol = "" }
	onHostNetwork := func(p *corev1.Pod) { p.Spec.HostNetwork = true }
	for name, tc := range map[string]struct {
		taken, wanted podOption
		free          bool
	}{
		"the same port":              {listens("", 80), listens("", 80), false},
		"another port":               {listens("", 80), listens("", 81), true},
		"another protocol":           {listens("", 80), listensWith(80, overUDP), true},
		"no protocol means TCP":      {listens("", 80), listensWith(80, noProtocol), false},
		"all addresses, one taken":   {listens("10.0.0.1", 80), listens("0.0.0.0", 80), false},
		"one address, all taken":     {listens("::", 80), listens("10.0.0.1", 80), false},
		"the same address":           {listens("10.0.0.1", 80), listens("10.0.0.1", 80), false},
		"another address":            {listens("10.0.0.1", 80), listens("10.0.0.2", 80), true},
		"a port of the Pod's own":    {listens("", 80), listens("", 0), true},
		"on the host's network":      {listens("", 80), listensWith(0, onHostNetwork), false},
		"host port before container": {listens("", 80), listensWith(81, onHostNetwork), true},
	} {
		t.Run(name, func(t *testing.T) {
			s := statetest.New(t, aNode("a"), aPod("x", on("a"), tc.taken))
			node, why := Place(NewView(s.View()), aPod("p", tc.wanted))
			if free := node != ""; free != tc.free || !free && why[portsInUse] != 1 {
				t.Errorf("placed on %q (%v), want a free port: %t", node, why, tc.free)
			}
		})
	}
}

func TestPlaceUsesOnlyNodesThatThePodMayUse(t *testing.T) {
	testPlace(t, map[string]placeCase{
		"no nodes": {pod: aPod("p"), why: Reasons{}},
		"not ready": {
			have: cluster(aNode("a", broken)),
			pod:  aPod("p"),
			why:  Reasons{notReady: 1},
		},
		"cordoned": {
			have: cluster(aNode("a", cordoned)),
			pod:  aPod("p"),
			why:  Reasons{unschedulable: 1},
		},
		"cordoned and tolerated": {
			have: cluster(aNode("a", cordoned)),
			pod:  aPod("p", toleratesKey(corev1.TaintNodeUnschedulable)),
			want: "a",
		},
		"NoSchedule": {
			have: cluster(aNode("a", taint("gpu", corev1.TaintEffectNoSchedule))),
			pod:  aPod("p"),
			why:  Reasons{tainted: 1},
		},
		"NoExecute": {
			have: cluster(aNode("a", taint("gpu", corev1.TaintEffectNoExecute))),
			pod:  aPod("p"),
			why:  Reasons{tainted: 1},
		},
		"PreferNoSchedule": {
			have: cluster(aNode("a", taint("old", corev1.TaintEffectPreferNoSchedule))),
			pod:  aPod("p"),
			want: "a",
		},
		"a tolerated taint": {
			have: cluster(aNode("a", taint("gpu", corev1.TaintEffectNoSchedule))),
			pod:  aPod("p", toleratesKey("gpu")),
			want: "a",
		},
		"nodeSelector": {
			have: cluster(aNode("a"), aNode("b", label("disk", "ssd"))),
			pod:  aPod("p", selects("disk", "ssd")),
			want: "b",
		},
		"nodeSelector that matches no node": {
			have: cluster(aNode("a"), aNode("b")),
			pod:  aPod("p", selects("disk", "ssd")),
			why:  Reasons{unmatched: 2},
		},
		"required affinity": {
			have: cluster(aNode("a"), aNode("b", label("disk", "ssd"))),
			pod:  aPod("p", requires("disk", corev1.NodeSelectorOpExists)),
			want: "b",
		},
		"required anti-affinity": {
			have: cluster(aNode("a", label("disk", "hdd")), aNode("b")),
			pod:  aPod("p", requires("disk", corev1.NodeSelectorOpNotIn, "hdd")),
			want: "b",
		},
		"another reason for each node": {
			have: cluster(
				aNode("a", cordoned),
				aNode("b", taint("gpu", corev1.TaintEffectNoSchedule)),
				aNode("c", has("cpu", "1")),
				aNode("d", broken),
			),
			pod: aPod("p", asks("cpu", "2")),
			why: Reasons{unschedulable: 1, tainted: 1, "Insufficient cpu": 1, notReady: 1},
		},
	})
}

func TestPlaceSpreadsPods(t *testing.T) {
	half := asks("cpu", "2", "memory", "4Gi")
	testPlace(t, map[string]placeCase{
		"the first of equal nodes": {
			have: cluster(aNode("b"), aNode("a"), aNode("c")),
			pod:  aPod("p"),
			want: "a",
		},
		"the emptier node": {
			have: cluster(aNode("a"), aNode("b"), aPod("x", on("a"), half)),
			pod:  aPod("p", asks("cpu", "1", "memory", "1Gi")),
			want: "b",
		},
		"Pods without requests count, too": {
			have: cluster(aNode("a"), aNode("b"), aPod("x", on("a"))),
			pod:  aPod("p"),
			want: "b",
		},
		"Pods that request no memory count, too": {
			have: cluster(
				aNode("a"), aPod("x", on("a"), asks("cpu", "0")),
				aNode("b"), aPod("y", on("b"), asks("cpu", "0", "memory", "0")),
			),
			pod:  aPod("p", asks("cpu", "0", "memory", "0")),
			want: "b",
		},
		"Pods that request no cpu count, too": {
			have: cluster(
				aNode("a"), aPod("x", on("a"), asks("memory", "0")),
				aNode("b"), aPod("y", on("b"), asks("cpu", "0", "memory", "0")),
			),
			pod:  aPod("p", asks("cpu", "0", "memory", "0")),
			want: "b",
		},
		"the better balanced node": {
			have: cluster(
				aNode("a"), aPod("x", on("a"), asks("cpu", "2", "memory", "0")),
				aNode("b"), aPod("y", on("b"), asks("cpu", "0", "memory", "4Gi")),
			),
			pod:  aPod("p", asks("cpu", "1", "memory", "0")),
			want: "b",
		},
		"away from other Pods of its owner": {
			have: cluster(
				aNode("a"), aPod("x", on("a"), ownedBy("rs")),
				aNode("b"), aPod("y", on("b"), asks("cpu", "2", "memory", "1Gi")),
			),
			pod:  aPod("p", ownedBy("rs")),
			want: "b",
		},
		"not away from finished Pods of its owner": {
			have: cluster(
				aNode("a"), aPod("x", on("a"), ownedBy("rs"), in(corev1.PodFailed)),
				aNode("b"), aPod("y", on("b")),
			),
			pod:  aPod("p", ownedBy("rs")),
			want: "a",
		},
	})
}

func TestPlaceRespectsPreferences(t *testing.T) {
	soft := corev1.TaintEffectPreferNoSchedule
	half := asks("cpu", "2", "memory", "4Gi")
	testPlace(t, map[string]placeCase{
		"away from a PreferNoSchedule taint": {
			have: cluster(aNode("a", taint("old", soft)), aNode("b"), aPod("x", on("b"), half)),
			pod:  aPod("p"),
			want: "b",
		},
		"fewer PreferNoSchedule taints": {
			have: cluster(aNode("a", taint("old", soft), taint("slow", soft)), aNode("b", taint("old", soft))),
			pod:  aPod("p"),
			want: "b",
		},
		"tolerated PreferNoSchedule taints do not count": {
			have: cluster(aNode("a", taint("old", soft)), aNode("b"), aPod("x", on("b"))),
			pod:  aPod("p", toleratesKey("old")),
			want: "a",
		},
		"preferred affinity": {
			have: cluster(aNode("a"), aNode("b", label("disk", "ssd")), aPod("x", on("b"), half)),
			pod:  aPod("p", prefers(1, "disk", "ssd")),
			want: "b",
		},
		"the heavier of two preferences": {
			have: cluster(aNode("a", label("disk", "ssd")), aNode("b", label("zone", "z1"))),
			pod:  aPod("p", prefers(1, "disk", "ssd"), prefers(2, "zone", "z1")),
			want: "b",
		},
		"a preference that no node meets": {
			have: cluster(aNode("a")),
			pod:  aPod("p", prefers(1, "disk", "ssd")),
			want: "a",
		},
	})
}

func TestReasonsReadLikeKubeSchedulers(t *testing.T) {
	got := Reasons{tainted: 2, "Insufficient cpu": 1}.message(3)
	if want := "0/3 nodes are available: 1 Insufficient cpu, 2 node(s) had untolerated taint(s)."; got != want {
		t.Errorf("message = %q, want %q", got, want)
	}
	if got := (Reasons{}).message(0); got != "no nodes available to schedule pods" {
		t.Errorf("message without nodes = %q", got)
	}
}
