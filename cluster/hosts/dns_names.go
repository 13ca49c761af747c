package hosts

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/conceal"
	"github.com/mainstay-cluster/mainstay/internal/ingress"
	"github.com/mainstay-cluster/mainstay/internal/ingress/gateway"
	"github.com/mainstay-cluster/mainstay/internal/ingress/rules"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/traefikapi"
	"github.com/mainstay-cluster/mainstay/state"
)

// The external-dns annotations with which manifests set a DNS name, its TTL and its target.
const (
	dnsNameAnnotation   = "external-dns.alpha.kubernetes.io/hostname"
	dnsTTLAnnotation    = "external-dns.alpha.kubernetes.io/ttl"
	dnsTargetAnnotation = "external-dns.alpha.kubernetes.io/target"
)

// defaultTTL is in seconds. It is short so that a failed node soon drops out of DNS caches.
const defaultTTL = 60

// DNSNames returns the names by which the cluster is reached from outside, sorted. These are the names of Hosts, and
// the names in the annotations of LoadBalancer Services.
func DNSNames(r state.Reader, now time.Time) []ingress.Name {
	all := nameSet{}
	addresses := Addresses(r)
	for _, host := range WithTLSNames(r) {
		if host.FallbackLimit != "" && len(host.Rules) == 0 { // a listener without routes
			continue
		}
		name := all.getOrAdd(recordName(host.Name), addresses)
		if host.TLS != nil {
			name.Certificate = certificateState(r, host, now)
		}
		if host.TLS != nil || name.Targets == nil { // prefer the HTTPS Host: the HTTP one may only redirect
			name.Targets = backendsOf(r, host)
		}
	}
	for _, ing := range servedIngresses(r) {
		ingressHosts := rules.Hosts(ing)
		for _, tls := range ing.Spec.TLS {
			ingressHosts = append(ingressHosts, tls.Hosts...)
		}
		for _, host := range ingressHosts {
			applyDNSAnnotations(all[host], ing.Annotations)
		}
	}
	for route := range Routes(r) {
		for _, key := range gateway.Keys(route, Lookup(r).Gateway) {
			applyDNSAnnotations(all[recordName(ingress.NameOf(key))], route.GetAnnotations())
		}
	}
	for route := range IngressRoutes(r) {
		for _, host := range traefikapi.RouteHosts(route) {
			applyDNSAnnotations(all[host], route.Annotations)
		}
	}
	for svc := range state.List[*corev1.Service](r, "") {
		if svc.Spec.Type == corev1.ServiceTypeLoadBalancer {
			all.addService(svc)
		}
	}
	sorted := make([]ingress.Name, 0, len(all))
	for _, name := range slices.Sorted(maps.Keys(all)) {
		sorted = append(sorted, *all[name])
	}
	return sorted
}

type nameSet map[string]*ingress.Name

// getOrAdd returns the entry for a name, adding it if it is missing.
func (all nameSet) getOrAdd(name string, addresses []string) *ingress.Name {
	if all[name] == nil {
		all[name] = &ingress.Name{Name: name, Addresses: slices.Concat([]string{}, addresses), TTL: defaultTTL}
	}
	return all[name]
}

// recordName converts a Host's name to its DNS form, in which a single asterisk matches any number of labels.
func recordName(name string) string {
	if strings.HasPrefix(name, "**") {
		return name[1:]
	}
	return name
}

// applyDNSAnnotations sets a name's TTL and targets from external-dns annotations. It does nothing if name is nil,
// which means that nothing serves the name.
func applyDNSAnnotations(name *ingress.Name, annotations map[string]string) {
	if name == nil {
		return
	}
	ttl := annotations[dnsTTLAnnotation]
	if seconds, err := strconv.ParseInt(ttl, 10, 32); err == nil && seconds > 0 {
		name.TTL = seconds
	} else if d, err := time.ParseDuration(ttl); err == nil && d >= time.Second {
		name.TTL = int64(d / time.Second)
	}
	if targets := splitList(annotations[dnsTargetAnnotation]); len(targets) > 0 {
		name.Addresses = targets
	}
}

// splitList splits text at commas and spaces.
func splitList(text string) []string {
	return strings.FieldsFunc(text, func(r rune) bool { return r == ',' || r == ' ' })
}

func (all nameSet) addService(svc *corev1.Service) {
	var addresses, ports []string
	for _, lb := range svc.Status.LoadBalancer.Ingress {
		addresses = append(addresses, cmp.Or(lb.IP, lb.Hostname))
	}
	for _, port := range svc.Spec.Ports {
		ports = append(ports, fmt.Sprintf("%s/%s:%d", svc.Namespace, svc.Name, port.Port))
	}
	from := ingress.RouteRef{Kind: "Service", Namespace: svc.Namespace, Name: svc.Name}
	for _, host := range splitList(svc.Annotations[dnsNameAnnotation]) {
		name := all.getOrAdd(strings.ToLower(strings.TrimSuffix(host, ".")), addresses)
		name.Targets = append(name.Targets, ingress.Target{Services: ports, From: from})
		applyDNSAnnotations(name, svc.Annotations)
	}
}

func backendsOf(r state.Reader, host *ingress.Host) []ingress.Target {
	targets := []ingress.Target{}
	for _, rule := range host.Rules {
		target := ingress.Target{Path: rule.Match.Path.Value, From: rule.Origin}
		if route := routeAt(r, rule.Origin); route != nil {
			target.Path, _ = conceal.Path(r, route, target.Path)
		}
		for _, b := range rule.Backends {
			if b.Service == "" {
				continue
			}
			port := b.PortName
			if b.Port != 0 {
				port = strconv.Itoa(int(b.Port))
			}
			target.Services = append(target.Services, b.Namespace+"/"+b.Service+":"+port)
		}
		targets = append(targets, target)
	}
	return targets
}

// routeAt returns the object that a rule comes from, or nil.
func routeAt(r state.Reader, origin ingress.RouteRef) object.Object {
	kind, ok := object.ByName(origin.Kind)
	if !ok {
		return nil
	}
	route, _ := state.GetKind(r, kind, state.Key{Namespace: origin.Namespace, Name: origin.Name})
	return route
}

// certificateState returns the state of the host's first certificate without a problem. If every certificate has a
// problem, it returns the state of the first.
func certificateState(r state.Reader, host *ingress.Host, now time.Time) *ingress.CertificateState {
	first := &ingress.CertificateState{Problem: "no Secret is specified, so the routers use a self-signed certificate"}
	for i, secret := range host.TLS.Certificates {
		found := readCertificate(r, secret, host.Name, now)
		if found.Problem == "" {
			return found
		}
		if i == 0 {
			first = found
		}
	}
	return first
}

func readCertificate(r state.Reader, name ingress.Secret, host string, now time.Time) *ingress.CertificateState {
	s := &ingress.CertificateState{Secret: name.Namespace + "/" + name.Name}
	secret, ok := state.Get[*corev1.Secret](r, state.Key{Namespace: name.Namespace, Name: name.Name})
	if !ok {
		s.Problem = cmp.Or(IssuanceProblem(r, name, host), "the Secret does not exist")
		return s
	}
	certificate, err := ingress.ReadCertificate(secret.Data)
	if err == nil {
		s.NotAfter = &certificate.Leaf.NotAfter
		err = ingress.CheckCertificate(certificate, host, now)
	}
	switch {
	case err != nil && IssuanceProblem(r, name, host) != "":
		s.Problem = err.Error() + "; " + IssuanceProblem(r, name, host)
	case err != nil:
		s.Problem = err.Error()
	default:
		s.Problem = renewalProblem(r, name, now)
	}
	return s
}
