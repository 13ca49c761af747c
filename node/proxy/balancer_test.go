package proxy

import (
	"net"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"

	"github.com/mainstay-cluster/mainstay/node/link"
	"github.com/mainstay-cluster/mainstay/object"
)

const balancerIP = "192.0.2.200"

// balancer returns the Service "web" as a LoadBalancer that the cluster has given an address or ports.
func balancer(given object.Balancer, changes ...func(*corev1.ServiceSpec)) *corev1.Service {
	svc := service(corev1.ProtocolTCP, func(spec *corev1.ServiceSpec) {
		spec.Type = corev1.ServiceTypeLoadBalancer
		for _, change := range changes {
			change(spec)
		}
	})
	object.SetBalancer(svc, given)
	return svc
}

var (
	onNodes   = object.Balancer{Ports: []string{"80/TCP"}}
	atAddress = object.Balancer{Address: balancerIP}
)

func onlyFrom(ranges ...string) func(*corev1.ServiceSpec) {
	return func(spec *corev1.ServiceSpec) { spec.LoadBalancerSourceRanges = ranges }
}

// program answers at an address of the node until stop is called.
func (w *world) program(address string) (stop func()) {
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
			go answer(conn, "program")
		}
	}()
	w.t.Cleanup(func() { listener.Close() })
	return func() { listener.Close() }
}

func TestWhoReachesALoadBalancer(t *testing.T) {
	const refused = "connection refused"
	local := func(spec *corev1.ServiceSpec) {
		spec.ExternalTrafficPolicy = corev1.ServiceExternalTrafficPolicyLocal
	}
	plainly := balancer(onNodes)
	ofClient := balancer(onNodes, onlyFrom("192.0.2.0/24", "192.0.2.2/32"))
	ofOthers := balancer(onNodes, onlyFrom("198.51.100.0/24"))
	atOwn := balancer(atAddress, withNodePort)
	atOwnOfOthers := balancer(atAddress, onlyFrom("198.51.100.0/24"))
	const node, own = nodeIP + ":80", balancerIP + ":80"
	const masqueraded = "two " + gatewayIP
	for name, tc := range map[string]struct {
		ask      func(*world) string
		service  *corev1.Service
		endpoint discoveryv1.Endpoint
		want     string
	}{
		"a client":                    {byClient(node), plainly, at(twoIP), masqueraded},
		"the node itself":             {byNode(node), plainly, at(twoIP), masqueraded},
		"a Pod":                       {byPod(node), plainly, at(twoIP), masqueraded},
		"Pods see the client":         {byClient(node), balancer(onNodes, local), at(twoIP), "two " + clientIP},
		"no Pod here":                 {byClient(node), balancer(onNodes, local), at(twoIP, elsewhere), refused},
		"no Pod":                      {byClient(node), plainly, at(twoIP, unready), refused},
		"a port that it has not got":  {byClient(node), balancer(object.Balancer{}), at(twoIP), refused},
		"a client that may":           {byClient(node), ofClient, at(twoIP), masqueraded},
		"a client that may not":       {byClient(node), ofOthers, at(twoIP), refused},
		"only IPv6 may":               {byClient(node), balancer(onNodes, onlyFrom("::/0")), at(twoIP), refused},
		"its address":                 {byClient(own), atOwn, at(twoIP), masqueraded},
		"its address, by a Pod":       {byPod(own), atOwn, at(twoIP), masqueraded},
		"its address, by who may not": {byClientBriefly(own), atOwnOfOthers, at(twoIP), "i/o timeout"},
		"its address, another port":   {byClient(balancerIP + ":81"), atOwn, at(twoIP), refused},
		"its address, a node port":    {byClient(balancerIP + ":30080"), atOwn, at(twoIP), refused},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := servers(t)
			w.route(w.client, balancerIP+"/32", "eth0", nodeIP)
			w.address(w.node, "gate0", balancerIP+"/32") // as node/announce does it
			w.program("0.0.0.0:81")
			w.apply(tc.service, tc.endpoint)
			if got := tc.ask(w); !strings.HasSuffix(got, tc.want) {
				t.Errorf("got %q, want %q", got, tc.want)
			}
		})
	}
}

func TestALoadBalancerLeadsBothProtocols(t *testing.T) {
	w := servers(t)
	for _, protocol := range []corev1.Protocol{corev1.ProtocolUDP, corev1.ProtocolTCP} {
		svc := balancer(object.Balancer{Ports: []string{"80/" + string(protocol)}})
		svc.Spec.Ports[0].Protocol = protocol
		w.apply(svc, at(twoIP))
		if got := w.once(w.client, strings.ToLower(string(protocol)), nodeIP+":80"); got != "two "+gatewayIP {
			t.Errorf("by %s, %q answers", protocol, got)
		}
	}
}

func withNodePort(spec *corev1.ServiceSpec) { spec.Ports[0].NodePort = 30080 }

func byClientBriefly(address string) func(*world) string {
	return func(w *world) string { return w.briefly(w.client, "tcp", address) }
}

// A program that uses a port of the node must not lose it to a LoadBalancer, even if the program starts later.
func TestWhateverUsesAPortKeepsIt(t *testing.T) {
	w := servers(t)
	w.address(w.node, "gate0", "198.51.100.1/32")
	w.apply(balancer(onNodes), at(twoIP))
	wants := func(when, want string) {
		t.Helper()
		for who, ask := range map[string]func(*world) string{
			"a client":        byClient(nodeIP + ":80"),
			"the node itself": byNode(nodeIP + ":80"),
		} {
			if who == "the node itself" {
				w.applyChange(link.NetworkChange{}) // the regular check
			}
			if got := ask(w); !strings.HasPrefix(got, want) {
				t.Errorf("%s: %s is answered by %q, want %s", when, who, got, want)
			}
		}
	}
	wants("at first", "two")
	for _, address := range []string{"0.0.0.0:80", "[::]:80", nodeIP + ":80"} {
		stop := w.program(address)
		wants("a program listens at "+address, "program")
		stop()
		wants("the program is gone", "two")
	}
	stop := w.program("127.0.0.1:80")
	wants("a program listens on loopback", "two")
	stop()
	w.program("198.51.100.1:80")
	wants("a program listens at another address", "two")
	if got := w.once(w.client, "tcp", "198.51.100.1:80"); !strings.HasPrefix(got, "program") {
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
	if got := w.once(w.client, "tcp", nodeIP+":80"); !strings.HasPrefix(got, "one") {
		t.Errorf("a port that is forwarded to a Pod is answered by %q", got)
	}
}

func TestSourceRangesDoNotOverlap(t *testing.T) {
	for _, tc := range []struct{ ranges, want []string }{
		{nil, nil},
		{[]string{"10.1.0.0/16", "10.0.0.0/8", " 192.0.2.7/32 "}, []string{"10.0.0.0/8", "192.0.2.7/32"}},
		{[]string{"10.0.0.0/8", "10.0.0.0/8"}, []string{"10.0.0.0/8"}},
		{[]string{"10.0.0.0/8", "0.0.0.0/0"}, nil},
		{[]string{"2001:db8::/32"}, []string{"0.0.0.0/32"}},
	} {
		var got []string
		for _, p := range sourceRanges(balancer(onNodes, onlyFrom(tc.ranges...))) {
			got = append(got, p.String())
		}
		if !slices.Equal(got, tc.want) {
			t.Errorf("%q: %q, want %q", tc.ranges, got, tc.want)
		}
	}
}

func TestAKernelWithoutRulesForSocketsGetsOthers(t *testing.T) {
	want := []string{yieldArriving[0], toListed + "return", yieldArriving[2]}
	if got := (Config{blind: true}).usable(yieldArriving); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// A guard must lead to the chain that its element was made for, whatever changes first.
func TestRestrictedServicesChangeLikeOthers(t *testing.T) {
	b := newBench(t)
	svc := balancer(onNodes, onlyFrom("192.0.2.0/24"))
	b.put("web", svc, at(oneIP), at(twoIP))
	b.put("web", svc, at(twoIP))
	scratch := newBench(t)
	scratch.network = b.network
	scratch.change(link.NetworkChange{Whole: true})
	if d := cmp.Diff(scratch.dump(), b.dump()); d != "" {
		t.Errorf("-from scratch +by changes:\n%s", d)
	}
	b.remove("web")
	if len(b.elements) > 0 {
		t.Errorf("left: %v", b.dump())
	}
}
