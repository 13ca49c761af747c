package docker

import (
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
)

func TestPodMayDisableIPv6(t *testing.T) {
	for sysctl, want := range map[corev1.Sysctl]bool{
		{Name: "net.ipv6.conf.all.disable_ipv6", Value: "1"}:  true,
		{Name: "net/ipv6/conf/eth0/disable_ipv6", Value: "1"}: true,
		{Name: "net.ipv6.conf.all.disable_ipv6", Value: "0"}:  false,
		{Name: "net.ipv6.conf.lo.disable_ipv6", Value: "1"}:   false,
	} {
		manifest := &corev1.Pod{}
		manifest.Spec.SecurityContext = &corev1.PodSecurityContext{Sysctls: []corev1.Sysctl{sysctl}}
		compose := &corev1.Pod{Spec: corev1.PodSpec{Containers: []corev1.Container{{Name: "vpn"}}}}
		compose.Annotations = map[string]string{}
		options := dockeropts.ContainerOptions{Sysctls: map[string]string{sysctl.Name: sysctl.Value}}
		options.Annotate(compose.Annotations, "vpn")
		if disablesIPv6(manifest) != want || disablesIPv6(compose) != want {
			t.Errorf("%v: disabled by the Pod %t, by a container %t, want %t",
				sysctl, disablesIPv6(manifest), disablesIPv6(compose), want)
		}
	}
}
