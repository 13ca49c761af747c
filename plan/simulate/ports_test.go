package simulate_test

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/hostport"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

func TestP12PlanWarnsAboutPortsInUse(t *testing.T) {
	const service = "{apiVersion: v1, kind: Service, metadata: {name: dns, namespace: default}, " +
		"spec: {type: NodePort, ports: [{port: 53, nodePort: 30053, protocol: UDP}]}}"
	git := strings.Replace(deploy("git", "git:1", 2), "main,", "main, ports: [{containerPort: 22, hostPort: 22}],", 1)
	users := hostport.Users{
		{Address: netip.IPv4Unspecified(), Port: "22/TCP", Name: "sshd"},
		{Address: netip.IPv4Unspecified(), Port: "30053/UDP", Name: "container dns"},
	}
	objects := nodes("n1", "n2")
	for _, obj := range objects[:2] {
		node := obj.(*corev1.Node)
		node.Status.Conditions = append(node.Status.Conditions, users.Condition())
	}
	s := clusterWith(t, objects, settings("a"))
	var got []string
	for _, note := range runPlan(t, s, git, service).Notes {
		got = append(got, note.Message)
	}
	want := []string{
		"port 22/TCP is in use by sshd on node n1 and 1 more: default/git cannot start there until the port is free",
		"port 30053/UDP is in use by container dns on node n1 and 1 more: Service default/dns does not get it there",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("notes (-want +got):\n%s", diff)
	}
	applyAndConverge(t, s, git, service)
	notes := runPlan(t, s, git, service, settings("b")).Notes
	if len(notes) > 0 {
		t.Errorf("an unrelated commit has the notes %v", notes)
	}
}

func TestP12PlanWarnsAboutExternalIPOfNode(t *testing.T) {
	const service = "{apiVersion: v1, kind: Service, metadata: {name: git, namespace: default}, " +
		"spec: {externalIPs: [192.0.2.2, 198.51.100.7], ports: [{port: 22}]}}"
	users := hostport.Users{{Address: netip.IPv4Unspecified(), Port: "22/TCP", Name: "sshd"}}
	objects := nodes("n1", "n2")
	for i, address := range []string{"192.0.2.1", "192.0.2.2"} {
		node := objects[i].(*corev1.Node)
		node.Status.Addresses = []corev1.NodeAddress{{Type: corev1.NodeInternalIP, Address: address}}
		node.Status.Conditions = append(node.Status.Conditions, users.Condition())
	}
	notes := runPlan(t, clusterWith(t, objects, settings("a")), service).Notes
	const want = "port 22/TCP is in use by sshd on node n2: Service default/git does not get it there"
	if len(notes) != 1 || notes[0].Message != want {
		t.Errorf("notes = %v, want %q", notes, want)
	}
}

func TestPlanWarnsIfPoolHasOnlyAddressOfNode(t *testing.T) {
	const service = "{apiVersion: v1, kind: Service, metadata: {name: web, namespace: default}, " +
		"spec: {type: LoadBalancer, ports: [{port: 80}]}}"
	objects := nodes("n1")
	objects[0].(*corev1.Node).Status.Addresses = []corev1.NodeAddress{{Type: "InternalIP", Address: "192.0.2.1"}}
	objects[1].(*object.Cluster).Spec.LoadBalancer = &object.LoadBalancerSpec{Addresses: []string{"192.0.2.1"}}
	notes := runPlan(t, clusterWith(t, objects), service).Notes
	if len(notes) != 1 || !strings.Contains(notes[0].Message, "those of nodes do not count") {
		t.Errorf("notes = %v, want one that says why no address is free", notes)
	}
}

func TestPlanWarnsIfPort80MovesToOrFromTheRouter(t *testing.T) {
	web := deploy("web", "web:1", 1) + "  strategy: {type: Recreate}"
	published := []string{strings.Replace(web, "main,", "main, ports: [{containerPort: 80, hostPort: 80}],", 1)}
	routed := []string{web, serviceFor("web", "web"), site("shop.example.com", "web")}
	for name, tc := range map[string]struct {
		before, after []string
		warns         bool
	}{
		"to the router":   {published, routed, true},
		"from the router": {routed, published, true},
		"a first host":    {[]string{web}, routed, false},
	} {
		notes := runPlan(t, clusterWith(t, nodes("n1"), tc.before...), tc.after...).Notes
		isWarning := func(note object.Problem) bool { return strings.Contains(note.Message, "port 80 moves") }
		if slices.ContainsFunc(notes, isWarning) != tc.warns {
			t.Errorf("%s: the notes are %v", name, notes)
		}
	}
}
