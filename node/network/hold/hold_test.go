package hold

import (
	"context"
	"fmt"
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
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
	"github.com/mainstay-cluster/mainstay/node/network/sockets"
)

var web = types.NamespacedName{Namespace: "shop", Name: "web"}

// replacing returns a network in which the Pod 10.0.0.3 follows 10.0.0.2.
func replacing(svc *corev1.Service, ports ...traffic.AwaitedPort) *nodeproto.Network {
	r := traffic.Replacement{Ports: ports, Addresses: []netip.Addr{netip.MustParseAddr("10.0.0.2")}}
	slice := &discoveryv1.EndpointSlice{Endpoints: []discoveryv1.Endpoint{{Addresses: []string{"10.0.0.3"}}}}
	slice.Annotations = map[string]string{traffic.ReplacementAnnotation: r.String()}
	n := nodeproto.NewNetwork()
	n.Ranges.Pods = "10.0.0.0/16"
	n.Services[web], n.Slices[web] = svc, map[string]*discoveryv1.EndpointSlice{"web-1": slice}
	return n
}

func composeService() *corev1.Service {
	svc := &corev1.Service{Spec: corev1.ServiceSpec{ClusterIP: corev1.ClusterIPNone}}
	svc.Annotations = map[string]string{dockeropts.NamesAnnotation: dockeropts.ServiceNames{}.String()}
	return svc
}

func nodePortService(nodePort int32) *corev1.Service {
	port := corev1.ServicePort{Port: 80, NodePort: nodePort, Protocol: corev1.ProtocolTCP}
	return &corev1.Service{Spec: corev1.ServiceSpec{ClusterIP: "10.96.0.9", Ports: []corev1.ServicePort{port}}}
}

// newHolder returns a Holder on n1, where a process listens on port 30022. It lists what the Holder writes.
func newHolder(writes *[]string) *Holder {
	h := New("cluster", "n1")
	h.listening = func() ([]sockets.Socket, error) {
		return []sockets.Socket{{Address: netip.IPv4Unspecified(), Protocol: "tcp", Port: 30022}}, nil
	}
	h.write = func(_ context.Context, d destinations) error {
		var words []string
		for frontend := range d.frontends {
			words = append(words, frontend.String())
		}
		for port := range d.nodePorts {
			words = append(words, fmt.Sprint("node:", port))
		}
		for pod := range d.pods {
			words = append(words, "pod:"+pod.String())
		}
		slices.Sort(words)
		*writes = append(*writes, strings.Join(words, " "))
		return nil
	}
	return h
}

func TestHolderCoversEveryWayToAnAwaitedPort(t *testing.T) {
	http := traffic.AwaitedPort{Number: 80}
	declared := replacing(composeService(), http)
	declared.Slices[web]["web-1"].Labels = map[string]string{nodeproto.DeclaredSliceLabel: "true"}
	hostPort := func(node, address string) *nodeproto.Network {
		return replacing(composeService(), traffic.AwaitedPort{Number: 81, Node: node, HostIP: address})
	}
	for name, tc := range map[string]struct {
		network *nodeproto.Network
		want    string
	}{
		"a Compose service":          {replacing(composeService(), http), "pod:10.0.0.2:80 pod:10.0.0.3:80"},
		"a node port":                {replacing(nodePortService(30080), http), "10.96.0.9:80 node:30080"},
		"a port of another process":  {replacing(nodePortService(30022), http), "10.96.0.9:80"},
		"a host port":                {hostPort("n1", ""), "node:81"},
		"a host port at one address": {hostPort("n1", "127.0.0.1"), "127.0.0.1:81"},
		"another node's host port":   {hostPort("n2", ""), ""},
		"a declared slice":           {declared, ""},
	} {
		var writes []string
		err := newHolder(&writes).Apply(t.Context(), tc.network, nodeproto.NetworkChange{Full: true})
		if err != nil || !slices.Equal(writes, []string{tc.want}) {
			t.Errorf("%s: wrote %q with the error %v, want %q", name, writes, err, tc.want)
		}
	}
}

func TestHolderRenewsItsLeaseUntilTheReplacementEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var writes []string
		h := newHolder(&writes)
		apply := func(n *nodeproto.Network, changed ...types.NamespacedName) {
			if err := h.Apply(t.Context(), n, nodeproto.NetworkChange{Services: changed}); err != nil {
				t.Fatal(err)
			}
		}
		during, after := replacing(nodePortService(0), traffic.AwaitedPort{Number: 80}), replacing(nodePortService(0))
		apply(during, web)
		apply(during)
		time.Sleep(lease / 2)
		apply(during)
		apply(after, web)
		time.Sleep(lease)
		apply(after)
		if want := []string{"10.96.0.9:80", "10.96.0.9:80", ""}; !slices.Equal(writes, want) {
			t.Errorf("wrote %q, want %q", writes, want)
		}
	})
}
