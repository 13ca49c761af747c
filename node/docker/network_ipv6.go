package docker

import (
	"context"
	"net/netip"
	"slices"
	"strconv"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/component-helpers/node/util/sysctl"

	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/node/host"
	"github.com/mainstay-cluster/mainstay/node/network/podnet"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// IPv6Address returns the IPv6 address that the Pod with an IPv4 address has while IPv6 is enabled.
func (pn *podNetwork) IPv6Address(pod netip.Addr) netip.Addr {
	return podnet.IPv6Address(pn.cluster, pod)
}

// IPv6Table returns the name of the nftables table that exists while IPv6 is enabled.
func (pn *podNetwork) IPv6Table() string { return pn.current().IPv6Table() }

// EnableIPv6 lets Pods connect to IPv6 addresses; see podnet.Network.EnableIPv6. It works before Configure, too.
func (r *Runtime) EnableIPv6(ctx context.Context) error {
	return r.podNetwork.current().EnableIPv6(ctx, r.visitSandbox)
}

// DisableIPv6 undoes EnableIPv6.
func (r *Runtime) DisableIPv6(ctx context.Context) error {
	return r.podNetwork.current().DisableIPv6(ctx, r.visitSandbox)
}

// visitSandbox implements podnet.VisitSandbox.
func (r *Runtime) visitSandbox(ctx context.Context, id string, visit func(podnet.Sandbox) error) error {
	pods, err := r.recentPods(ctx)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(pods, func(p runtime.Pod) bool { return p.Sandbox.ID == id && p.Sandbox.Running })
	if i < 0 {
		return nil
	}
	ns, err := host.OpenNetNS(id, pods[i].Sandbox.PID)
	if err != nil {
		return err
	}
	defer ns.Close()
	path := "/proc/self/fd/" + strconv.Itoa(int(ns.Fd()))
	return visit(podnet.Sandbox{Key: id, NetNS: path, NoIPv6: disablesIPv6(pods[i].Pod)})
}

// disablesIPv6 reports whether a Pod turns IPv6 off by a sysctl, as VPN clients do to prevent leaks.
func disablesIPv6(p *corev1.Pod) bool {
	var sysctls []corev1.Sysctl
	if p.Spec.SecurityContext != nil {
		sysctls = slices.Clone(p.Spec.SecurityContext.Sysctls)
	}
	for _, c := range slices.Concat(p.Spec.InitContainers, p.Spec.Containers) {
		options, _ := dockeropts.ContainerOptionsOf(p.Annotations, c.Name) // servers have validated them
		for name, value := range options.Sysctls {
			sysctls = append(sysctls, corev1.Sysctl{Name: name, Value: value})
		}
	}
	return slices.ContainsFunc(sysctls, func(s corev1.Sysctl) bool {
		return s.Value != "0" && slices.Contains(ipv6Sysctls, sysctl.NormalizeName(s.Name))
	})
}

// ipv6Sysctls are the sysctls that turn IPv6 off on a Pod's link.
var ipv6Sysctls = []string{
	"net.ipv6.conf.all.disable_ipv6",
	"net.ipv6.conf.default.disable_ipv6",
	"net.ipv6.conf.eth0.disable_ipv6",
}
