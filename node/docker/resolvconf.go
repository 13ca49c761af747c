package docker

import (
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/mainstay-cluster/mainstay/internal/lists"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

const (
	resolvFile = "resolv.conf"
	resolvPath = "/etc/resolv.conf"
	// Limits of common resolvers, the same as in Kubernetes.
	maxNameservers = 3
	maxSearches    = 32
	maxSearchChars = 2048
)

// resolvConf is the content of a resolv.conf.
type resolvConf struct{ nameservers, searches, options []string }

// parseResolvConf parses a resolv.conf as the kubelet does: the last search line wins, as does the last option of each
// name.
func parseResolvConf(text string) (r resolvConf) {
	for line := range strings.Lines(text) {
		fields := strings.Fields(line)
		if len(fields) == 0 {
			continue
		}
		switch words := fields[1:]; fields[0] {
		case "nameserver":
			r.nameservers = append(r.nameservers, words[:min(1, len(words))]...)
		case "search":
			r.searches = normalizeSearches(words)
		case "options":
			for _, option := range words {
				r.options = withOption(r.options, option)
			}
		}
	}
	return r
}

// normalizeSearches returns the search domains without the root domain and without trailing dots, so that duplicates
// can be found. systemd-resolved writes the root domain where there is nothing to search, and musl before 1.2.4 then
// fails to resolve any name outside the cluster.
func normalizeSearches(domains []string) (kept []string) {
	for _, domain := range domains {
		if domain != "." {
			kept = append(kept, strings.TrimSuffix(domain, "."))
		}
	}
	return kept
}

func (r resolvConf) String() string {
	var b strings.Builder
	for _, server := range r.nameservers {
		fmt.Fprintf(&b, "nameserver %s\n", server)
	}
	if len(r.searches) > 0 {
		fmt.Fprintf(&b, "search %s\n", strings.Join(r.searches, " "))
	}
	if len(r.options) > 0 {
		fmt.Fprintf(&b, "options %s\n", strings.Join(r.options, " "))
	}
	return b.String()
}

// needsResolvConf reports whether the Pod's resolv.conf differs from the host's.
func needsResolvConf(p *corev1.Pod) bool {
	return !p.Spec.HostNetwork || p.Spec.DNSConfig != nil || dnsPolicy(p) != corev1.DNSDefault
}

// dnsPolicy returns the DNS policy in effect. On the host's network, ClusterFirst means Default, as in Kubernetes.
func dnsPolicy(p *corev1.Pod) corev1.DNSPolicy {
	switch policy := p.Spec.DNSPolicy; {
	case policy == corev1.DNSClusterFirstWithHostNet:
		return corev1.DNSClusterFirst
	case policy == "" || policy == corev1.DNSClusterFirst:
		if p.Spec.HostNetwork {
			return corev1.DNSDefault
		}
		return corev1.DNSClusterFirst
	default:
		return policy
	}
}

// podResolvConf returns a Pod's resolv.conf: the settings for the Pod's DNS policy, extended by its dnsConfig. cluster
// holds the nameservers for the cluster's names, the node's own first.
func podResolvConf(p *corev1.Pod, cluster []netip.Addr, host resolvConf) resolvConf {
	var r resolvConf
	switch dnsPolicy(p) {
	case corev1.DNSClusterFirst:
		services := "svc." + object.ClusterDomain
		if p.Spec.DNSConfig != nil {
			// The Pod's own nameservers are more important than the cluster's second nameserver.
			own := append([]string{cluster[0].String()}, p.Spec.DNSConfig.Nameservers...)
			remaining := maxNameservers + 1 - len(lists.AppendNew(nil, own...))
			cluster = cluster[:max(1, min(len(cluster), remaining))]
		}
		for _, server := range cluster {
			r.nameservers = append(r.nameservers, server.String())
		}
		r.searches = append([]string{p.Namespace + "." + services, services, object.ClusterDomain}, host.searches...)
		r.options = []string{"ndots:5"}
	case corev1.DNSDefault:
		r = resolvConf{slices.Clone(host.nameservers), slices.Clone(host.searches), slices.Clone(host.options)}
		for i, server := range r.nameservers {
			if address, err := netip.ParseAddr(server); err == nil && address.IsLoopback() && !p.Spec.HostNetwork {
				r.nameservers[i] = cluster[0].String() // a Pod cannot reach the host's loopback, but the node's DNS can
			}
		}
		if !p.Spec.HostNetwork && isAllIPv6(r.nameservers) {
			r.nameservers = []string{cluster[0].String()} // the Pod may have no IPv6
		}
	}
	if config := p.Spec.DNSConfig; config != nil {
		r.nameservers = append(r.nameservers, config.Nameservers...)
		r.searches = append(r.searches, config.Searches...)
		r.options = mergeOptions(r.options, config.Options)
	}
	return r.truncated()
}

// isAllIPv6 reports whether there are nameservers, and all have IPv6 addresses.
func isAllIPv6(nameservers []string) bool {
	isIPv4 := func(server string) bool { return !strings.Contains(server, ":") }
	return len(nameservers) > 0 && !slices.ContainsFunc(nameservers, isIPv4)
}

// mergeOptions adds options, each replacing any option with the same name.
func mergeOptions(options []string, more []corev1.PodDNSConfigOption) []string {
	for _, o := range more {
		text := o.Name
		if o.Value != nil {
			text += ":" + *o.Value
		}
		options = withOption(options, text)
	}
	return options
}

// withOption adds an option, replacing any option with the same name.
func withOption(options []string, added string) []string {
	name, _, _ := strings.Cut(added, ":")
	others := slices.DeleteFunc(options, func(old string) bool {
		oldName, _, _ := strings.Cut(old, ":")
		return oldName == name
	})
	return append(others, added)
}

// truncated removes duplicates and everything beyond the limits of resolvers.
func (r resolvConf) truncated() resolvConf {
	r.nameservers = lists.AppendNew(nil, r.nameservers...)
	r.nameservers = r.nameservers[:min(len(r.nameservers), maxNameservers)]
	r.searches = lists.AppendNew(nil, r.searches...)
	r.searches = slices.DeleteFunc(r.searches[:min(len(r.searches), maxSearches)], func(domain string) bool {
		return len(domain) > validation.DNS1123SubdomainMaxLength // glibc 2.28 would abort the program
	})
	for len(strings.Join(r.searches, " ")) > maxSearchChars {
		r.searches = r.searches[:len(r.searches)-1]
	}
	return r
}

// writeResolvConf writes the Pod's resolv.conf into its directory and returns its path, or "" if the Pod uses the
// host's file. The resolv.conf that Docker writes would lack the cluster's settings.
func (ef *etcFiles) writeResolvConf(p *corev1.Pod) (string, error) {
	if !needsResolvConf(p) {
		return "", nil
	}
	cluster, err := ef.network.nameservers()
	if err != nil {
		return "", err
	}
	host, err := os.ReadFile(resolvPath)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", err
	}
	return ef.writePodFile(p, resolvFile, []byte(podResolvConf(p, cluster, parseResolvConf(string(host))).String()))
}
