package traffic_test

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
)

func TestBalancerRequiresTypeLoadBalancer(t *testing.T) {
	svc := &corev1.Service{Spec: corev1.ServiceSpec{Type: corev1.ServiceTypeLoadBalancer}}
	want := traffic.Balancer{Ports: []string{"53/UDP", "80/TCP"}}
	traffic.SetBalancer(svc, want)
	if diff := cmp.Diff(want, traffic.BalancerOf(svc)); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
	svc.Spec.Type = corev1.ServiceTypeClusterIP
	if got := traffic.BalancerOf(svc); len(got.Ports) > 0 {
		t.Errorf("a Service of another type has %v", got)
	}
	traffic.SetBalancer(svc, traffic.Balancer{})
	if traffic.HasBalancerAllocation(svc) {
		t.Errorf("the allocation was not removed: %v", svc.Annotations)
	}
}

func TestUsedPortsRoundTrip(t *testing.T) {
	used := map[string]string{
		"22/TCP":   "sshd",
		"80/TCP":   "Pod shop/web-1",
		"443/TCP":  "we(i, rd)",
		"8472/UDP": "the kernel",
	}
	node := &corev1.Node{Status: corev1.NodeStatus{Conditions: []corev1.NodeCondition{{
		Type:    traffic.PortsInUse,
		Status:  corev1.ConditionTrue,
		Message: traffic.PortList(used).Encode(),
	}}}}
	used["443/TCP"] = "we_i_ rd_"
	if diff := cmp.Diff(traffic.PortList(used), traffic.UsedPorts(node)); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
}
