//go:build integration

package servicenat

import (
	"net"
	"os/exec"
	"strings"
	"testing"

	"github.com/vishvananda/netns"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
)

const balancerIP = "192.0.2.200"

// startHostProcess answers at an address of the node until stop is called.
func (w *lab) startHostProcess(address string) (stop func()) {
	w.t.Helper()
	var listener net.Listener
	w.in(w.node, func() {
		var err error
		listener, err = net.Listen("tcp", address)
		check(w.t, err)
	})
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			go serveConn(conn, "program")
		}
	}()
	w.t.Cleanup(func() { listener.Close() })
	return func() { listener.Close() }
}

func TestLoadBalancerReachability(t *testing.T) {
	const refused = "connection refused"
	local := func(spec *corev1.ServiceSpec) {
		spec.ExternalTrafficPolicy = corev1.ServiceExternalTrafficPolicyLocal
	}
	atAddress := traffic.Balancer{Address: balancerIP}
	plainly := balancer(onNodes)
	ofClient := balancer(onNodes, onlyFrom("192.0.2.0/24", "192.0.2.2/32"))
	ofOthers := balancer(onNodes, onlyFrom("198.51.100.0/24"))
	atOwn := balancer(atAddress, withNodePort)
	atOwnOfOthers := balancer(atAddress, onlyFrom("198.51.100.0/24"))
	const node, own = nodeIP + ":80", balancerIP + ":80"
	const masqueraded = "two " + gatewayIP
	for name, tc := range map[string]struct {
		ask      func(*lab) string
		service  *corev1.Service
		endpoint discoveryv1.Endpoint
		want     string
	}{
		"a client":                   {byClient(node), plainly, ep(twoIP), masqueraded},
		"the node itself":            {byNode(node), plainly, ep(twoIP), masqueraded},
		"a Pod":                      {byPod(node), plainly, ep(twoIP), masqueraded},
		"Pods see the client":        {byClient(node), balancer(onNodes, local), ep(twoIP), "two " + clientIP},
		"no Pod here":                {byClient(node), balancer(onNodes, local), ep(twoIP, onOtherNode), refused},
		"no Pod":                     {byClient(node), plainly, ep(twoIP, unready), refused},
		"unassigned port":            {byClient(node), balancer(traffic.Balancer{}), ep(twoIP), refused},
		"allowed source":             {byClient(node), ofClient, ep(twoIP), masqueraded},
		"denied source":              {byClient(node), ofOthers, ep(twoIP), refused},
		"only IPv6 sources allowed":  {byClient(node), balancer(onNodes, onlyFrom("::/0")), ep(twoIP), refused},
		"its address":                {byClient(own), atOwn, ep(twoIP), masqueraded},
		"its address, by a Pod":      {byPod(own), atOwn, ep(twoIP), masqueraded},
		"its address, denied source": {byClientBriefly(own), atOwnOfOthers, ep(twoIP), "i/o timeout"},
		"its address, another port":  {byClient(balancerIP + ":81"), atOwn, ep(twoIP), refused},
		"its address, a node port":   {byClient(balancerIP + ":30080"), atOwn, ep(twoIP), refused},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newLabWithServers(t)
			w.route(w.client, balancerIP+"/32", "eth0", nodeIP)
			w.address(w.node, "gate0", balancerIP+"/32") // as node/network/announce does it
			w.startHostProcess("0.0.0.0:81")
			w.apply(tc.service, tc.endpoint)
			if got := tc.ask(w); !strings.HasSuffix(got, tc.want) {
				t.Errorf("got %q, want %q", got, tc.want)
			}
		})
	}
}

func TestLoadBalancerForwardsTCPAndUDP(t *testing.T) {
	w := newLabWithServers(t)
	for _, protocol := range []corev1.Protocol{corev1.ProtocolUDP, corev1.ProtocolTCP} {
		svc := balancer(traffic.Balancer{Ports: []string{"80/" + string(protocol)}})
		svc.Spec.Ports[0].Protocol = protocol
		w.apply(svc, ep(twoIP))
		if got := w.request(w.client, strings.ToLower(string(protocol)), nodeIP+":80"); got != "two "+gatewayIP {
			t.Errorf("by %s, %q answers", protocol, got)
		}
	}
}

func withNodePort(spec *corev1.ServiceSpec) { spec.Ports[0].NodePort = 30080 }

func byClientBriefly(address string) func(*lab) string {
	return func(w *lab) string { return w.requestBriefly(w.client, "tcp", address) }
}

// A process that uses a port of the node must not lose it to a LoadBalancer, even if it starts later.
func TestLoadBalancerYieldsPortsInUse(t *testing.T) {
	w := newLabWithServers(t)
	w.address(w.node, "gate0", "198.51.100.1/32")
	w.apply(balancer(onNodes), ep(twoIP))
	wants := func(when, want string) {
		t.Helper()
		for who, ask := range map[string]func(*lab) string{
			"a client":        byClient(nodeIP + ":80"),
			"the node itself": byNode(nodeIP + ":80"),
		} {
			if who == "the node itself" {
				w.applyChange(nodeproto.NetworkChange{}) // the regular check
			}
			if got := ask(w); !strings.HasPrefix(got, want) {
				t.Errorf("%s: %s is answered by %q, want %s", when, who, got, want)
			}
		}
	}
	wants("at first", "two")
	for _, address := range []string{"0.0.0.0:80", "[::]:80", nodeIP + ":80"} {
		stop := w.startHostProcess(address)
		wants("a program listens at "+address, "program")
		stop()
		wants("the program is gone", "two")
	}
	stop := w.startHostProcess("127.0.0.1:80")
	wants("a program listens on loopback", "two")
	stop()
	w.startHostProcess("198.51.100.1:80")
	wants("a program listens at another address", "two")
	if got := w.request(w.client, "tcp", "198.51.100.1:80"); !strings.HasPrefix(got, "program") {
		t.Errorf("at its own address, the program's port is answered by %q", got)
	}
	w.in(w.node, func() { // like a host port of a Pod
		const chain = "add table ip other; add chain ip other in { type nat hook prerouting priority -100; };"
		const rule = "add rule ip other in fib daddr type local tcp dport 80 dnat to " + oneIP + ":8080"
		out, err := exec.Command("nft", chain+rule).CombinedOutput()
		if err != nil {
			t.Fatalf("%v: %s", err, out)
		}
	})
	if got := w.request(w.client, "tcp", nodeIP+":80"); !strings.HasPrefix(got, "one") {
		t.Errorf("a port that is forwarded to a Pod is answered by %q", got)
	}
}

func TestP12ServicesYieldTCPAndUDPPorts(t *testing.T) {
	for _, protocol := range []string{"tcp", "udp"} {
		ofNodePort := service(corev1.Protocol(strings.ToUpper(protocol)), nodePort)
		ofBalancer := ofNodePort.DeepCopy()
		ofNodePort.Spec.Ports[0].NodePort = 8080
		ofBalancer.Spec.Type = corev1.ServiceTypeLoadBalancer
		ofBalancer.Spec.Ports[0].Port = 8080
		traffic.SetBalancer(ofBalancer, traffic.Balancer{Ports: []string{"8080/" + strings.ToUpper(protocol)}})
		ofExternalIP := service(ofNodePort.Spec.Ports[0].Protocol, plain)
		ofExternalIP.Spec.Ports[0].Port = 8080
		ofExternalIP.Spec.ExternalIPs = []string{nodeIP}
		for _, svc := range []*corev1.Service{ofNodePort, ofBalancer, ofExternalIP} {
			w := newLabWithServers(t)
			wants := func(when string, from netns.NsHandle, want string) {
				got := w.request(from, protocol, nodeIP+":8080")
				if !strings.HasPrefix(got, want) {
					t.Errorf("%s, %s, %s: got %q, want %s", svc.Spec.Type, protocol, when, got, want)
				}
			}
			w.apply(svc, ep(twoIP))
			wants("at first", w.client, "two")
			wants("at first, from the node", w.node, "two")
			w.serve(w.node, "program")
			wants("a program listens", w.client, "program")
			w.applyChange(nodeproto.NetworkChange{})
			wants("from the node", w.node, "program")
			w.apply(svc)
			wants("without endpoints", w.client, "program")
		}
	}
}

// A process that listens on all addresses of the node has no claim to an address that is only routed there.
func TestRoutedExternalIPDoesNotYield(t *testing.T) {
	const address = "198.51.100.7"
	w := newLabWithServers(t)
	w.route(w.client, address+"/32", "eth0", nodeIP)
	w.startHostProcess("0.0.0.0:80")
	external := func(spec *corev1.ServiceSpec) { spec.ExternalIPs = []string{address} }
	w.apply(service(corev1.ProtocolTCP, external), ep(twoIP))
	if got := w.request(w.client, "tcp", address+":80"); !strings.HasPrefix(got, "two") {
		t.Errorf("got %q, want the Service's Pod", got)
	}
}
