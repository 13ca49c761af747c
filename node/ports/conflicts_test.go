package ports

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/hostport"
)

// P12, P17: whatever would block a running Pod's next sandbox is reported beforehand, also on loopback.
func TestPortConflictsCoverServicesRouterAndRunningPods(t *testing.T) {
	pod := &corev1.Pod{Status: corev1.PodStatus{Phase: corev1.PodRunning}}
	pod.Spec.Containers = []corev1.Container{{Ports: []corev1.ContainerPort{{HostPort: 25}}}}
	pod.Namespace, pod.Name = "mail", "smtp"
	nodeIP, second := netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("198.51.100.1")
	wanted := wantedPorts{
		nodeIP: nodeIP,
		services: map[hostport.Frontend]bool{
			{Address: nodeIP, Port: "30053/UDP"}: true,
			{Address: nodeIP, Port: "30080/TCP"}: true,
			{Address: second, Port: "3000/TCP"}:  true,
		},
		router: map[string]bool{"80/TCP": true, "443/TCP": true},
		pods:   []*corev1.Pod{pod},
	}
	all, loopback := netip.IPv4Unspecified(), netip.MustParseAddr("127.0.0.1")
	got := wanted.conflicts(hostport.Users{
		{Address: all, Port: "22/TCP", Name: "sshd"},
		{Address: loopback, Port: "25/TCP", Name: "exim4"},
		{Address: second, Port: "3000/TCP", Name: "grafana"},
		{Address: all, Port: "80/TCP", Name: "nginx"},
		{Address: all, Port: "443/TCP", Name: "mainstay router"},
		{Address: all, Port: "30053/UDP", Name: hostport.Kernel},
		{Address: loopback, Port: "30080/TCP", Name: "mainstay agent"},
	})
	want := map[string]string{
		"25/TCP":    "Pod mail/smtp instead of exim4",
		"80/TCP":    "nginx",
		"3000/TCP":  "grafana",
		"30053/UDP": hostport.Kernel,
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("conflicts (-want +got):\n%s", diff)
	}
}

func TestPortUsersAreReportedOnlyIfTheyLast(t *testing.T) {
	sshd := hostport.User{Port: "22/TCP"}
	got := lastingUsers(hostport.Users{sshd, {Port: "40001/UDP"}}, hostport.Users{sshd, {Port: "40002/UDP"}})
	if !slices.Equal(got, hostport.Users{sshd}) {
		t.Errorf("got %v, want only %v", got, sshd)
	}
}
