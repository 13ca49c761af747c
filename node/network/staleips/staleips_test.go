package staleips

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
)

// node is a Redirector with a fake kernel.
type node struct {
	t        *testing.T
	r        *Redirector
	kernel   map[flow]netip.Addr
	replaced netip.Addr // if set, web awaits the successor of this Pod
}

func newNode(t *testing.T) *node {
	n := &node{t: t}
	n.restartAgent()
	return n
}

func (n *node) restartAgent() {
	n.r = New(Config{Node: "n1", Claim: func(netip.Addr, string) {}})
	n.r.table.read = func() (map[flow]netip.Addr, error) { return maps.Clone(n.kernel), nil }
	n.r.table.write = func(_ context.Context, targets map[flow]netip.Addr) error {
		n.kernel = targets
		return nil
	}
}

// expect applies Pods, and checks the redirects. A Pod is SERVICE:HOST[:starting|:stopping|:standby], with the
// address 10.0.0.HOST. A redirect is CLIENT:ADDRESS>TARGET. Only the service stranger is on a network of its own.
func (n *node) expect(pods, want string) {
	n.t.Helper()
	network := &nodeproto.Network{
		Services: map[types.NamespacedName]*corev1.Service{},
		Slices:   map[types.NamespacedName]map[string]*discoveryv1.EndpointSlice{},
	}
	network.Ranges.Pods = "10.0.0.0/16"
	for pod := range strings.FieldsSeq(pods) {
		parts := append(strings.Split(pod, ":"), "")
		key := types.NamespacedName{Namespace: "shop", Name: parts[0]}
		if network.Services[key] == nil {
			network.Services[key] = composeService(key.Name)
			network.Slices[key] = map[string]*discoveryv1.EndpointSlice{}
		}
		e := discoveryv1.Endpoint{Addresses: []string{"10.0.0." + parts[1]}, NodeName: new("n1")}
		e.Conditions.Ready, e.Conditions.Terminating = new(parts[2] == ""), new(parts[2] == "stopping")
		network.Slices[key][pod] = &discoveryv1.EndpointSlice{Endpoints: []discoveryv1.Endpoint{e}}
		if parts[2] == "standby" {
			*e.Conditions.Terminating = true
			network.Slices[key][pod].Annotations = map[string]string{traffic.StandbyAnnotation: e.Addresses[0]}
		}
		if n.replaced.IsValid() && key.Name == "web" {
			r := traffic.Replacement{Ports: []traffic.AwaitedPort{{Number: 80}}, Addresses: []netip.Addr{n.replaced}}
			network.Slices[key][pod].Annotations = map[string]string{traffic.ReplacementAnnotation: r.String()}
		}
	}
	if err := n.r.Apply(n.t.Context(), network, nodeproto.NetworkChange{Full: true}); err != nil {
		n.t.Fatal(err)
	}
	var got []string
	for f, target := range n.kernel {
		got = append(got, fmt.Sprintf("%d:%d>%d", f.client.As4()[3], f.address.As4()[3], target.As4()[3]))
	}
	if slices.Sort(got); strings.Join(got, " ") != want {
		n.t.Fatalf("with %q, the redirects are %q, want %q", pods, got, want)
	}
}

func composeService(name string) *corev1.Service {
	on := dockeropts.NetworkNames{Network: "shop_default"}
	if name == "stranger" {
		on.Network = "other"
	}
	svc := &corev1.Service{Spec: corev1.ServiceSpec{Selector: map[string]string{object.ComposeServiceLabel: name}}}
	names := dockeropts.ServiceNames{Networks: []dockeropts.NetworkNames{on}}
	svc.Annotations = map[string]string{dockeropts.NamesAnnotation: names.String()}
	return svc
}

// newUpdatedNode returns a node where web has moved from the address 3 to 4.
func newUpdatedNode(t *testing.T) *node {
	n := newNode(t)
	n.expect("proxy:2 stranger:9 web:3", "")
	n.expect("proxy:2 stranger:9 web:3 web:4:starting", "2:4>3")
	n.expect("proxy:2 stranger:9 web:3:stopping web:4", "2:3>4")
	n.expect("proxy:2 stranger:9 web:4", "2:3>4")
	return n
}

func TestResolvedAddressFollowsItsServiceAcrossAnAgentsRestart(t *testing.T) {
	n := newUpdatedNode(t)
	n.restartAgent()
	n.expect("proxy:2 web:4", "2:3>4")
	n.expect("proxy:2 web:5", "2:3>5 2:4>5")
}

func TestReusedAddressIsRedirectedOnlyUntilItsPodWorks(t *testing.T) {
	n := newUpdatedNode(t)
	n.expect("proxy:2 web:4 web:3:starting", "2:3>4")
	n.expect("proxy:2 web:4 web:3", "")
	n.expect("proxy:2 web:3", "2:4>3")
}

func TestStartingPodGetsItsConnectionsIfNoOtherWorks(t *testing.T) {
	n := newNode(t)
	n.expect("proxy:2 web:3", "")
	n.expect("proxy:2 web:3 web:4:starting web:5:starting", "2:4>3 2:5>3")
	n.expect("proxy:2 web:4:starting web:5:starting", "2:3>5")
}

// Replicas that start together may need to be reached before they are healthy.
func TestReplicasThatStartTogetherAreNotRedirected(t *testing.T) {
	n := newNode(t)
	n.expect("init:2 db:3:starting", "")
	n.expect("init:2 db:3:starting db:4:starting", "")
	n.expect("init:2 db:3 db:4:starting", "")
}

func TestAddressOfAnotherServiceIsNotRedirected(t *testing.T) {
	newUpdatedNode(t).expect("proxy:2 web:4 db:3:starting", "")
}

func TestRedirectEndsAfterItsClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newUpdatedNode(t)
		n.expect("web:4", "2:3>4")
		time.Sleep(forgetAfter)
		n.expect("web:4", "")
	})
}

func TestClientThatStartsDuringAnUpdateIsRedirectedToo(t *testing.T) {
	n := newNode(t)
	n.expect("web:3", "")
	n.expect("web:3 web:4:starting", "")
	n.expect("proxy:2 web:3 web:4:starting", "2:4>3")
}

func TestAddressThatIsResolvedInTheGapLeadsToTheSuccessor(t *testing.T) {
	n := newNode(t)
	n.expect("web:3", "")
	n.replaced = netip.MustParseAddr("10.0.0.3")
	n.expect("web:3:stopping", "")
	n.expect("proxy:2 web:4:starting", "2:3>4")
}

func TestEachReleaseReachesItsOwnPods(t *testing.T) {
	n := newNode(t)
	n.expect("proxy:2 web:3", "")
	n.expect("proxy:2 proxy:6:standby web:3", "3:6>2")
	n.expect("proxy:2 proxy:6:standby web:3 web:4:standby", "2:4>3 3:6>2 4:2>6 6:3>4")
	n.expect("proxy:2:standby proxy:6 web:3:standby web:4", "2:4>3 3:6>2 4:2>6 6:3>4")
	n.expect("proxy:2:stopping proxy:6 web:3:stopping web:4", "2:3>4 3:2>6 4:2>6 6:3>4")
}

func TestClientOnStandbyFollowsASecondCommit(t *testing.T) {
	n := newNode(t)
	n.expect("proxy:2 proxy:6:standby web:3 web:4:standby", "2:4>3 3:6>2 4:2>6 6:3>4")
	n.expect("proxy:2 proxy:6:standby web:3 web:5:standby", "2:4>3 2:5>3 3:6>2 4:6>2 5:2>6 6:3>5 6:4>5")
}
