package convert

import (
	"cmp"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/manifest/source/compose/project"
)

// Values of network_mode.
const (
	modeHost   = "host"
	modeNone   = "none"
	modeBridge = "bridge" // also the name of Docker's default network, which has no names
)

// network is a network that a service is on.
type network struct {
	key        project.Key
	title      string // as the project calls it
	name       string // as the engine would call it; projects that use the same name share the network
	isInternal bool
	isShared   bool // the project expects others on it
	isExternal bool // Docker may have it
	hasNames   bool
	isIsolated bool // its services do not reach each other
}

// networkBuilder is the state of addNetworks.
type networkBuilder struct {
	*report
	*output
	all  serviceList
	used map[string]network // by title
	ipv6 bool               // the cluster accepts IPv6 clients

	external map[string]dockeropts.ExternalNetwork // by name
}

// addNetworks converts networks, names and ports.
func (c *converter) addNetworks() {
	b := &networkBuilder{
		report: c.report,
		output: c.output,
		all:    c.all,
		used:   map[string]network{},
		ipv6:   c.cluster.AcceptsIPv6(),
	}
	for _, s := range c.all {
		b.connect(s)
	}
	for _, title := range sortedKeys(b.used) {
		b.checkNetwork(b.used[title])
		b.addNetworkPolicy(b.used[title])
	}
	b.recordExternalNetworks()
}

// connect puts a service on its networks.
func (b *networkBuilder) connect(s *service) {
	networks := b.networksOf(s.pod.owner)
	b.checkStaticAddresses(s)
	b.useNetworks(s, networks)
	b.addNames(s, networks)
	if s != s.pod.owner {
		b.checkGuestNetwork(s)
		return
	}
	if s.written.Get("networks") != nil { // where the label of a network that it has left came from
		s.pod.origins["metadata.labels"] = s.key.Child("networks")
	}
	for _, n := range networks {
		b.used[n.title] = n
		s.pod.template.Labels[networkLabel(n)] = "true"
		b.joinExternal(s, n)
	}
	b.setNetworkMode(s)
	resolver := resolverBuilder{b.report, s}
	resolver.setResolver()
	resolver.setExtraHosts()
	b.addServicePolicy(s, networks, portBuilder{b.report, b.output, s, b.ipv6}.addPorts(networks))
}

// networksOf returns the networks of a service that has its own Pod, in the order in which names are looked up.
func (b *networkBuilder) networksOf(s *service) (networks []network) {
	switch mode := s.NetworkMode; {
	case mode == modeBridge || mode == "default":
		return []network{{key: s.key.Child("network_mode"), title: "network_mode " + modeBridge, name: modeBridge}}
	case mode == modeHost || mode == modeNone || strings.Contains(mode, ":"):
		return nil
	case mode != "": // the name of an existing network
		n := network{key: s.key.Child("network_mode"), title: "network_mode " + mode, name: mode}
		n.isShared, n.hasNames = true, true
		n.isExternal = true
		return []network{n}
	}
	for _, title := range s.NetworksByPriority() {
		config := b.project.Networks[title]
		ownName := b.project.Name + "_" + title
		n := network{key: project.Key{"networks", title}, title: title, name: cmp.Or(config.Name, ownName)}
		n.isInternal, n.isShared = config.Internal, bool(config.External) || n.name != ownName
		n.hasNames = n.name != modeBridge
		n.isExternal = bool(config.External) && n.hasNames
		n.isIsolated = config.DriverOpts[iccOption] == "false" && !n.isShared // another project would open it
		networks = append(networks, n)
	}
	return networks
}

// isInternal reports whether a service on these networks has no connection to the outside.
func isInternal(s *service, networks []network) bool {
	return s.NetworkMode != modeHost && !slices.ContainsFunc(networks, func(n network) bool { return !n.isInternal })
}

func (b *networkBuilder) setNetworkMode(s *service) {
	if s.NetworkMode == modeHost {
		s.pod.template.Spec.HostNetwork = true
		s.pod.origins["spec.hostNetwork"] = s.key.Child("network_mode")
		return
	}
	if strings.Contains(s.NetworkMode, ":") && b.all.sharedWith(s.NetworkMode) == nil {
		const text = "names no enabled service of this project: move that service into it, and write service:NAME"
		b.refuse(object.CodeUndeclaredReference, s.key.Child("network_mode"), text)
	}
	s.pod.options.DockerDNS = true
}

// checkGuestNetwork refuses what Docker refuses for a container in another one's network.
func (b *networkBuilder) checkGuestNetwork(s *service) {
	isSet := func(field string) bool {
		v := b.valueAt(s.key.Child(field))
		return v != nil && !isUnset(v)
	}
	for _, field := range []string{"ports", "dns", "extra_hosts", "links", "external_links"} {
		if isSet(field) {
			const text = "cannot be set for a service that uses the network of %s: move it there"
			b.refuse(object.CodeInvalidValue, s.key.Child(field), text, s.pod.owner.Name)
		}
	}
	for _, field := range []string{"dns_search", "dns_opt"} {
		if isSet(field) {
			b.note(object.CodeNoEffect, s.key.Child(field), "has no effect: the settings of %s apply", s.pod.owner.Name)
		}
	}
}

// checkStaticAddresses refuses an ipv4_address that the project relies on.
func (b *networkBuilder) checkStaticAddresses(s *service) {
	for _, title := range sortedKeys(s.Networks) {
		attachment := s.Networks[title]
		if attachment == nil || attachment.Ipv4Address == "" {
			continue
		}
		for _, user := range b.all {
			if field := b.fieldWithAddress(user, attachment.Ipv4Address); field != "" {
				const text = "the node assigns the address, but %s relies on this one: use the service's name there"
				key := s.key.Child("networks", title, "ipv4_address")
				b.refuse(object.CodeUnsupportedField, key, text, user.key.Child(field))
				break
			}
		}
	}
}

// fieldWithAddress returns a field of a service that contains an IPv4 address, or "". It skips secret values, which
// could otherwise be guessed.
func (b *networkBuilder) fieldWithAddress(s *service, address string) string {
	has := func(texts ...string) bool {
		isSeparator := func(r rune) bool { return r != '.' && (r < '0' || r > '9') }
		return slices.Contains(strings.FieldsFunc(strings.Join(texts, " "), isSeparator), address)
	}
	for name, value := range s.Environment {
		if value != nil && !b.project.IsSecret(s.key.Child("environment", name)) && has(*value) {
			return "environment"
		}
	}
	switch {
	case has(s.DNS...):
		return "dns"
	case has(s.ExtraHosts.AsList(" ")...):
		return "extra_hosts"
	case has(s.Command...) && !b.project.IsSecret(s.key.Child("command")):
		return "command"
	}
	return ""
}

// iccOption says whether the containers on a network reach each other.
const iccOption = "com.docker.network.bridge.enable_icc"

// restrictingOptions are the driver_opts that protect a network, each with its harmless value and a remedy.
var restrictingOptions = map[string]struct{ harmless, remedy string }{
	"com.docker.network.bridge.host_binding_ipv4":    {"0.0.0.0", "write the address in each entry of ports"},
	"com.docker.network.bridge.enable_ip_masquerade": {"true", "use internal: true"},
	"encrypted": {"false", "remove it, and connect the nodes by a VPN"},
	iccOption:   {"true", "write false on a network without a name, or put the services on separate networks"},
}

// checkNetwork refuses the settings of a network that only Docker's drivers have.
func (b *networkBuilder) checkNetwork(n network) {
	config := b.project.Networks[n.title]
	if n.name == modeHost || n.name == modeNone {
		b.refuse(object.CodeUnsupportedValue, n.key, "is Docker's network %s: use network_mode: %[1]s", n.name)
	}
	if !slices.Contains([]string{"", "default", "bridge", "overlay"}, config.Driver) {
		const text = "only bridge and overlay are supported: publish ports, or use network_mode: host"
		b.refuse(object.CodeUnsupportedValue, n.key.Child("driver"), text)
	}
	if config.EnableIPv4 != nil && !*config.EnableIPv4 {
		b.refuse(object.CodeUnsupportedValue, n.key.Child("enable_ipv4"), "the cluster uses only IPv4: remove it")
	}
	for _, name := range sortedKeys(config.DriverOpts) {
		key := n.key.Child("driver_opts", name)
		switch option, restricts := restrictingOptions[name]; {
		case name == iccOption && n.isIsolated:
			b.note(object.CodeSubstituted, key, "keeps only this project's services apart: published ports stay "+
				"open, and the Pods of manifests reach all ports")
		case restricts && config.DriverOpts[name] != option.harmless:
			b.refuse(object.CodeUnsupportedField, key, "is not supported: %s", option.remedy)
		case n.isIsolated: // checkKeys skips driver_opts once it has a note
			b.note(object.CodeNoEffect, key, "has no effect: all containers are on the cluster's network")
		}
	}
}
