package docker

import (
	"fmt"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
)

const (
	maxHostname = 63
	maxFQDN     = 64
)

// hostname returns the hostname of the Pod's containers, as in Kubernetes.
func hostname(p *corev1.Pod) string {
	if p.Spec.HostnameOverride != nil {
		return *p.Spec.HostnameOverride
	}
	if name := optionHostname(p); name != "" {
		return name
	}
	name := p.Spec.Hostname
	if name == "" {
		name = p.Name
	}
	return strings.TrimRight(name[:min(len(name), maxHostname)], "-.")
}

func optionHostname(p *corev1.Pod) string { return p.Annotations[dockeropts.PodOptionKey("hostname")] }

// hostDomain returns the domain of a Pod that has a subdomain or the option domainname, and "" for other Pods.
func hostDomain(p *corev1.Pod) string {
	for c := range podspec.Containers(&p.Spec) {
		if domain := p.Annotations[dockeropts.ContainerOptionKey(c.Name, "domainname")]; domain != "" {
			return domain
		}
	}
	if p.Spec.Subdomain == "" || p.Spec.HostnameOverride != nil || optionHostname(p) != "" {
		return ""
	}
	return p.Spec.Subdomain + "." + p.Namespace + ".svc." + object.ClusterDomain
}

// kernelHostname returns the hostname to set in the kernel: the Pod's hostname, or its full DNS name with
// setHostnameAsFQDN.
func kernelHostname(p *corev1.Pod) (string, error) {
	name, domain := hostname(p), hostDomain(p)
	if domain == "" || !ptr.Deref(p.Spec.SetHostnameAsFQDN, false) {
		return name, nil
	}
	name += "." + domain
	if len(name) > maxFQDN {
		return "", fmt.Errorf("setHostnameAsFQDN: %s has %d characters, but the limit is %d: "+
			"shorten hostname or subdomain", name, len(name), maxFQDN)
	}
	return name, nil
}
