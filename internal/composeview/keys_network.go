package composeview

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

const networkLabelPrefix = "network.compose.mainstay.dev/"

// readNames reads the names of a service on its networks.
func (r reader) readNames(svc *corev1.Service) {
	names, err := object.ServiceNamesOf(svc)
	if err != nil {
		return
	}
	service := svc.Labels[object.ComposeServiceLabel]
	for _, n := range names.Networks {
		aliases := slices.DeleteFunc(n.Names, func(name string) bool { return name == service })
		if n.Numbered == "" && len(aliases) > 0 {
			r.set("container_name", aliases[0])
			aliases = aliases[1:]
		}
		isHostname := func(name string) bool { return name == r.hostnameOf(svc.Name) }
		key := "networks." + r.networkName(n.Network)
		r.set(key+".aliases", slices.DeleteFunc(aliases, isHostname))
		r.set(key+".internal", names.Internal)
	}
	var links []string
	for alias, target := range names.Links {
		links = append(links, target+":"+alias)
	}
	slices.Sort(links)
	r.set("links", links)
	r.set("dns", names.Nameservers)
}

// hostnameOf returns the hostname of the service that has a workload of this name, or "".
func (r reader) hostnameOf(name string) string {
	for _, kind := range []string{"Deployment", "DaemonSet", "Job"} {
		if workload := r.sibling(kind, name); workload != nil {
			template := object.KindOf(workload).Workload.Template(workload)
			return ptr.Deref(template.Spec.HostnameOverride, template.Annotations[object.PodOptionKey("hostname")])
		}
	}
	return ""
}

// readBalancedPorts reads the ports that several containers share.
func (r reader) readBalancedPorts(svc *corev1.Service) {
	if svc.Spec.Type != corev1.ServiceTypeLoadBalancer {
		return
	}
	var ports []corev1.ContainerPort
	for _, p := range svc.Spec.Ports {
		ports = append(ports,
			corev1.ContainerPort{HostPort: p.Port, ContainerPort: p.TargetPort.IntVal, Protocol: p.Protocol})
	}
	r.setPorts(ports)
}

func (k Keys) setPorts(ports []corev1.ContainerPort) {
	var published, exposed []string
	for _, p := range ports {
		text := fmt.Sprint(p.ContainerPort)
		if cmp.Or(p.Protocol, corev1.ProtocolTCP) != corev1.ProtocolTCP {
			text += "/" + strings.ToLower(string(p.Protocol))
		}
		if p.HostPort == 0 {
			exposed = append(exposed, text)
		} else {
			published = append(published, strings.TrimPrefix(fmt.Sprintf("%s:%d:%s", p.HostIP, p.HostPort, text), ":"))
		}
	}
	k.set("ports", published)
	k.set("expose", exposed)
}

// readNetworking reads the keys of a workload that concern its networks and its resolver.
func (r reader) readNetworking(template *corev1.PodTemplateSpec, options object.PodOptions) {
	var networks, hosts, resolver []string
	for name := range template.Labels {
		if network, ok := strings.CutPrefix(name, networkLabelPrefix); ok {
			networks = append(networks, r.networkName(network))
		}
	}
	switch slices.Sort(networks); {
	case template.Spec.HostNetwork:
		r.set("network_mode", "host")
	case len(networks) == 0:
		r.set("network_mode", "none")
	case !slices.Equal(networks, []string{"default"}):
		r.set("networks", networks)
	}
	for _, alias := range template.Spec.HostAliases {
		hosts = append(hosts, strings.Join(alias.Hostnames, ",")+"="+alias.IP)
	}
	for name, addresses := range options.ExtraHosts {
		hosts = append(hosts, name+"="+strings.Join(addresses, ","))
	}
	slices.Sort(hosts)
	r.set("extra_hosts", hosts)
	r.set("hostname", ptr.Deref(template.Spec.HostnameOverride, options.Hostname))
	config := ptr.Deref(template.Spec.DNSConfig, corev1.PodDNSConfig{})
	for _, o := range config.Options {
		resolver = append(resolver, strings.TrimSuffix(o.Name+":"+ptr.Deref(o.Value, ""), ":"))
	}
	r.set("dns", config.Nameservers)
	r.set("dns_search", config.Searches)
	r.set("dns_opt", resolver)
}

var hostMatcher = regexp.MustCompile("Host\\(`([^`]*)`\\)")

// readRoute reads x-mainstay.host, or a router in Traefik's labels.
func (r reader) readRoute(route *object.IngressRoute) {
	for _, rule := range route.Spec.Routes { // there is one
		if strings.HasSuffix(route.Name, ".host") {
			r.readHost(rule)
			r.set("x-mainstay.host (HTTPS)", route.Spec.TLS != nil)
			continue
		}
		key := "labels.traefik.http.routers." + route.Name + "."
		r.set(key+"rule", rule.Match)
		r.set(key+"priority", rule.Priority)
		r.set(key+"entrypoints", strings.Join(route.Spec.EntryPoints, ","))
		var middlewares, backends []string
		for _, m := range rule.Middlewares {
			middlewares = append(middlewares, refName(m.Namespace, m.Name))
		}
		for _, s := range rule.Services {
			backend := fmt.Sprintf("%s://%s:%s", cmp.Or(s.Scheme, "http"), r.nameOf("Service", s.Name), &s.Port)
			backends = append(backends, backend)
			r.set(key+"service (passhostheader)", s.PassHostHeader)
		}
		r.set(key+"middlewares", strings.Join(middlewares, ","))
		r.set(key+"service", strings.Join(backends, ","))
		tls := ptr.Deref(route.Spec.TLS, object.TraefikTLS{})
		r.set(key+"tls", route.Spec.TLS != nil)
		r.set(key+"tls (certificate)", tls.SecretName != "")
		if tls.Options != nil {
			r.set(key+"tls.options", refName(tls.Options.Namespace, tls.Options.Name))
		}
	}
}

// refName returns a reference as labels write it. Only those to manifests have a namespace.
func refName(namespace, name string) string {
	if namespace != "" {
		return name + "@file"
	}
	return name
}

func (r reader) readHost(rule object.TraefikRoute) {
	var hosts []string
	for _, m := range hostMatcher.FindAllStringSubmatch(rule.Match, -1) {
		hosts = append(hosts, m[1])
	}
	if r.set("x-mainstay.host", hosts); len(hosts) == 1 {
		r.set("x-mainstay.host", hosts[0])
	}
	for _, s := range rule.Services {
		r.set("x-mainstay.port", s.Port.IntVal)
	}
}
