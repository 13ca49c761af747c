package hostport

import (
	"net/netip"
	"slices"
	"testing"

	corev1 "k8s.io/api/core/v1"
)

func user(address, port, name string) User { return User{netip.MustParseAddr(address), port, name} }

func TestP12UsersBlockHostPorts(t *testing.T) {
	type port = corev1.ContainerPort
	for name, tc := range map[string]struct {
		user   User
		port   port
		blocks bool
	}{
		"TCP":              {user("0.0.0.0", "22/TCP", "sshd"), port{HostPort: 22}, true},
		"UDP":              {user("0.0.0.0", "51820/UDP", Kernel), port{HostPort: 51820, Protocol: "UDP"}, true},
		"another protocol": {user("0.0.0.0", "22/TCP", "sshd"), port{HostPort: 22, Protocol: "UDP"}, false},
		"one address":      {user("0.0.0.0", "22/TCP", "sshd"), port{HostPort: 22, HostIP: "192.0.2.2"}, true},
		"another address":  {user("192.0.2.1", "22/TCP", "sshd"), port{HostPort: 22, HostIP: "192.0.2.2"}, false},
		"localhost":        {user("127.0.0.1", "25/TCP", "exim4"), port{HostPort: 25}, true},
		"unknown program":  {user("0.0.0.0", "22/TCP", Unknown), port{HostPort: 22}, true},
		"stub resolver":    {user("127.0.0.53", "53/TCP", "resolved"), port{HostPort: 53}, false},
		"cluster DNS":      {user("10.244.0.1", "53/TCP", "mainstay up"), port{HostPort: 53}, false},
		"router":           {user("0.0.0.0", "80/TCP", router), port{HostPort: 80}, false},
	} {
		pod := &corev1.Pod{Spec: corev1.PodSpec{Containers: []corev1.Container{{Ports: []port{tc.port}}}}}
		blocking := Users{tc.user}.Blocking(pod)
		if slices.Contains(blocking, tc.user) != tc.blocks {
			t.Errorf("%s: blocked by %v, want blocked = %v", name, blocking, tc.blocks)
		}
	}
}

func TestConditionKeepsFirstUsersOfLowestPorts(t *testing.T) {
	var users Users
	for i := range int32(2 * maxReported) {
		users = append(users, user("0.0.0.0", format(10000+i, "UDP"), "turn, (x)"))
	}
	container := user("0.0.0.0", "80/TCP", "container web")
	users = append(users, container, user("0.0.0.0", "80/TCP", "docker-proxy"))
	got := Reported(&corev1.Node{Status: corev1.NodeStatus{Conditions: []corev1.NodeCondition{users.Condition()}}})
	if len(got) != maxReported || !slices.Contains(got, container) {
		t.Errorf("%d users are reported: %v", len(got), got)
	}
}
