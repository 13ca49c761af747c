package cli

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/cli/clitest"
)

func TestDescribeServiceOmitsUnservedPorts(t *testing.T) {
	service := func(name string, lacks bool, addresses ...string) *corev1.Service {
		svc := &corev1.Service{ObjectMeta: clitest.Meta("default", name)}
		svc.Annotations = map[string]string{"mainstay.dev/load-balancer": `{"ports":["80/TCP"]}`}
		svc.Spec.Type = corev1.ServiceTypeLoadBalancer
		svc.Spec.Ports = []corev1.ServicePort{{Port: 80, NodePort: 30080}}
		if lacks {
			svc.Status.Conditions = []metav1.Condition{{Type: corev1.LoadBalancerPortsError, Status: "True"}}
		}
		for _, address := range addresses {
			svc.Status.LoadBalancer.Ingress = append(svc.Status.LoadBalancer.Ingress,
				corev1.LoadBalancerIngress{IP: address})
		}
		return svc
	}
	c := startCluster(t,
		service("everywhere", false, "192.0.2.1", "192.0.2.2"),
		service("somewhere", true, "192.0.2.1"),
		service("nowhere", true),
	)
	for name, want := range map[string]string{
		"everywhere": "any node's address, port 80/TCP",
		"somewhere":  "the addresses above, port 80/TCP",
		"nowhere":    "any node's address, port 30080 for 80/TCP",
	} {
		got := c.run(t, "describe", "service", name)
		if !strings.Contains(got.out, "External Access:   "+want+"\n") {
			t.Errorf("want %q in:\n%s%s", want, got.out, got.err)
		}
	}
}
