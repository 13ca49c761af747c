package convert

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/mainstay-cluster/mainstay/gitsync/load/source/compose/project"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

const (
	// maxNameservers is how many nameservers resolvers use.
	maxNameservers = 3
	notAHostName   = "is not a host name: use letters, digits, hyphens, underscores and dots"
)

// addNames adds the headless Service that gives a service its names. It has no ports, so that every port works. The
// names are not in the Pod, so that changing them restarts nothing.
func (c *converter) addNames(s *service, networks []network) {
	owner := s.pod.owner
	names := object.ServiceNames{Links: c.linksOf(owner), Internal: isInternal(owner, networks)}
	if owner.NetworkMode != modeHost {
		names.Nameservers = usableNameservers(owner.DNS)
	}
	for _, n := range networks {
		names.Networks = append(names.Networks, c.namesOn(s, n))
	}
	svc := &corev1.Service{ObjectMeta: c.ownedBy(s, s.name)}
	svc.APIVersion, svc.Kind = "v1", "Service"
	svc.Annotations = map[string]string{object.NamesAnnotation: names.String()}
	svc.Spec.ClusterIP, svc.Spec.Selector = corev1.ClusterIPNone, c.selector(s)
	svc.Spec.PublishNotReadyAddresses = true
	c.add(svc, s.key)
}

// namesOn returns the names of a service on one network.
func (c *converter) namesOn(s *service, n network) object.NetworkNames {
	names := object.NetworkNames{Network: n.name, Shared: n.isShared}
	if !n.hasNames {
		return names
	}
	add := func(name string) {
		if object.IsDockerHostName(name) && !slices.Contains(names.Names, name) {
			names.Names = append(names.Names, name)
		}
	}
	attachment := cmp.Or(s.Networks[n.title], &types.ServiceNetworkConfig{})
	if attachment.ServiceNameAliasEnabled() {
		add(s.Name)
	}
	add(s.ContainerName)
	add(s.Hostname)
	for i, alias := range attachment.Aliases {
		if !object.IsDockerHostName(alias) {
			c.refuse(object.CodeInvalidValue, s.key.Child("networks", n.title, "aliases", i), notAHostName)
		}
		add(alias)
	}
	if prefix := c.project.Name + "-" + s.Name + "-"; s.ContainerName == "" && object.IsDockerHostName(prefix+"1") {
		names.Numbered = prefix
	}
	return names
}

// linksOf returns the aliases in links and external_links. A link without an alias adds nothing to a shared network.
func (c *converter) linksOf(s *service) map[string]string {
	links := map[string]string{}
	for _, link := range slices.Concat(s.Links, s.ExternalLinks) {
		if target, alias, ok := strings.Cut(link, ":"); ok && alias != target {
			links[alias] = target
		}
	}
	return links
}

// usableNameservers returns the nameservers that the node can query for a container.
func usableNameservers(servers []string) (usable []string) {
	for _, text := range servers {
		address, err := netip.ParseAddr(text)
		if err == nil && (address.IsGlobalUnicast() || address.IsLinkLocalUnicast()) && len(usable) < maxNameservers {
			usable = append(usable, text)
		}
	}
	return usable
}

// setResolver converts dns_search and dns_opt. It converts dns only on the host's network: elsewhere the node forwards
// queries, so that the names of services still resolve.
func (c *converter) setResolver(s *service) {
	spec := &s.pod.template.Spec
	var config corev1.PodDNSConfig
	for _, domain := range s.DNSSearch {
		if domain != "." && domain != "" {
			config.Searches = append(config.Searches, strings.ToLower(domain))
		}
	}
	for _, option := range s.DNSOpts {
		o := corev1.PodDNSConfigOption{Name: option}
		if name, value, ok := strings.Cut(option, ":"); ok {
			o = corev1.PodDNSConfigOption{Name: name, Value: &value}
		}
		config.Options = append(config.Options, o)
	}
	if servers := c.checkNameservers(s); spec.HostNetwork && len(servers) > 0 {
		spec.DNSPolicy, config.Nameservers = corev1.DNSNone, servers
	}
	if len(config.Nameservers)+len(config.Searches)+len(config.Options) > 0 {
		spec.DNSConfig = &config
		s.pod.origins["spec.dnsConfig.nameservers"] = s.key.Child("dns")
		s.pod.origins["spec.dnsConfig.searches"] = s.key.Child("dns_search")
		s.pod.origins["spec.dnsConfig.options"] = s.key.Child("dns_opt")
	}
}

// checkNameservers returns the entries of dns that are used, and reports the others.
func (c *converter) checkNameservers(s *service) (used []string) {
	for i, text := range s.DNS {
		key := s.key.Child("dns", i)
		switch _, err := netip.ParseAddr(text); {
		case text == "":
		case err != nil:
			c.refuse(object.CodeInvalidValue, key, "is not an IP address: write the nameserver's address")
		case s.NetworkMode != modeHost && len(usableNameservers([]string{text})) == 0:
			const text = "has no effect: the node sends the queries, and cannot reach a container's loopback address"
			c.note(object.CodeNoEffect, key, text)
		case len(used) == maxNameservers:
			c.note(object.CodeNoEffect, key, "has no effect: only %d nameservers are used", maxNameservers)
		default:
			used = append(used, text)
		}
	}
	return used
}

// setExtraHosts converts extra_hosts into hostAliases, or into a Docker option where Kubernetes would reject them.
func (c *converter) setExtraHosts(s *service) {
	key := s.key.Child("extra_hosts")
	for _, name := range slices.Sorted(maps.Keys(s.ExtraHosts)) {
		for _, address := range s.ExtraHosts[name] {
			c.addExtraHost(s.pod, key.Child(name), name, address)
		}
	}
	s.pod.origins["spec.hostAliases"] = key
}

func (c *converter) addExtraHost(p *pod, key project.Key, name, address string) {
	ip, err := netip.ParseAddr(address)
	switch {
	case !object.IsDockerHostName(name):
		c.refuse(object.CodeInvalidValue, key, notAHostName)
	case address != object.HostGateway && (err != nil || ip.Zone() != ""):
		c.refuse(object.CodeInvalidValue, key, "needs an IP address or %s", object.HostGateway)
	case err == nil && len(validation.IsDNS1123Subdomain(name)) == 0:
		alias := corev1.HostAlias{IP: ip.Unmap().String(), Hostnames: []string{name}}
		p.template.Spec.HostAliases = append(p.template.Spec.HostAliases, alias)
	default:
		if p.options.ExtraHosts == nil {
			p.options.ExtraHosts = map[string][]string{}
		}
		p.options.ExtraHosts[name] = append(p.options.ExtraHosts[name], address)
	}
}
