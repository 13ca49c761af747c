package servicenat

import (
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
)

// balancer returns the Service "web" as a LoadBalancer that the cluster has given an address or ports.
func balancer(given traffic.Balancer, changes ...func(*corev1.ServiceSpec)) *corev1.Service {
	svc := service(corev1.ProtocolTCP, func(spec *corev1.ServiceSpec) {
		spec.Type = corev1.ServiceTypeLoadBalancer
		for _, change := range changes {
			change(spec)
		}
	})
	traffic.SetBalancer(svc, given)
	return svc
}

var onNodes = traffic.Balancer{Ports: []string{"80/TCP"}}

func onlyFrom(ranges ...string) func(*corev1.ServiceSpec) {
	return func(spec *corev1.ServiceSpec) { spec.LoadBalancerSourceRanges = ranges }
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

func TestRulesFallBackWithoutSocketMatch(t *testing.T) {
	want := []string{yieldPreroutingRules[0], matchPortInUse + "return", yieldPreroutingRules[2]}
	if got := (Config{noSocketMatch: true}).compatibleRules(yieldPreroutingRules); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// A source range chain must go to the chain that its element was created for, in whichever order they change.
func TestSourceRangesSyncIncrementally(t *testing.T) {
	b := newFakeProxy(t)
	svc := balancer(onNodes, onlyFrom("192.0.2.0/24"))
	b.put("web", svc, ep(oneIP), ep(twoIP))
	b.put("web", svc, ep(twoIP))
	scratch := newFakeProxy(t)
	scratch.network = b.network
	scratch.change(nodeproto.NetworkChange{Full: true})
	if d := cmp.Diff(scratch.dump(), b.dump()); d != "" {
		t.Errorf("-from scratch +by changes:\n%s", d)
	}
	b.remove("web")
	if len(b.elements) > 0 {
		t.Errorf("left: %v", b.dump())
	}
}
