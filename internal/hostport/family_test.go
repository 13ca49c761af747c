package hostport

import (
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

func TestHostIPChoosesTheFamilies(t *testing.T) {
	manifest, compose := &corev1.Pod{}, &corev1.Pod{}
	compose.Labels = map[string]string{object.ComposeServiceLabel: "web"}
	for name, tc := range map[string]struct {
		pod        *corev1.Pod
		hostIP     string
		ipv4, ipv6 bool
	}{
		"no address":            {compose, "", true, true},
		"all of IPv4":           {compose, "0.0.0.0", true, false},
		"an IPv4 address":       {manifest, "127.0.0.1", true, false},
		"an IPv6 address":       {manifest, "::1", false, true},
		":: in a Compose file":  {compose, "::", false, true},
		"P17: :: in a manifest": {manifest, "::", true, true},
	} {
		port := corev1.ContainerPort{HostPort: 80, HostIP: tc.hostIP}
		if ipv4, ipv6 := AcceptsIPv4(tc.pod, port), AcceptsIPv6(port); ipv4 != tc.ipv4 || ipv6 != tc.ipv6 {
			t.Errorf("%s: IPv4: %t, IPv6: %t", name, ipv4, ipv6)
		}
	}
}
