package health

import (
	"cmp"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/mainstay-cluster/mainstay/cluster/hosts"
	"github.com/mainstay-cluster/mainstay/internal/ingress"
	"github.com/mainstay-cluster/mainstay/internal/ingress/gateway"
	"github.com/mainstay-cluster/mainstay/internal/lists"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/wording"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const (
	// A certificate is about to expire once this much is left, and no more than 1/expiryDivisor of its lifetime.
	// Automatic renewal begins when a third is left.
	certificateWarning = 14 * 24 * time.Hour
	expiryDivisor      = 4
)

const (
	partCertificate = "certificate"

	reasonNoBackend           = "NoBackend"
	reasonNoRouter            = "NoRouter"
	reasonRouterTooOld        = "RouterTooOld"
	reasonCertificatePending  = "CertificatePending"
	reasonCertificateInvalid  = "CertificateInvalid"
	reasonCertificateExpiring = "CertificateExpiring"
)

// route is what one Ingress or route declares for one host name.
type route struct {
	services        []Ref
	backends        []backend
	ports           []int32 // of the routers
	certificates    []ingress.Secret
	middlewares     bool   // see ingress.Rule.NeedsMiddlewares
	internalGateway string // namespace/name of the Gateway that is not served, if no other one serves the route
}

// backend is a port of a Service that a route sends to.
type backend struct {
	service  Ref
	port     int32
	portName string // names the port if port is 0
}

func backendsByService(routes map[Ref]*route) map[Ref][]backend {
	byService := map[Ref][]backend{}
	for _, r := range routes {
		for _, b := range r.backends {
			byService[b.service] = lists.AppendNew(byService[b.service], b)
		}
	}
	return byService
}

// routesOf returns the host names of all Ingresses and routes.
func routesOf(view state.Reader) map[Ref]*route {
	routes := map[Ref]*route{}
	for _, host := range hosts.WithTLSNames(view) {
		for _, rule := range host.Rules {
			origin := rule.Origin
			subject := Ref{Kind: origin.Kind, Namespace: origin.Namespace, Name: origin.Name, Host: host.Name}
			if routes[subject] == nil {
				routes[subject] = &route{}
			}
			routes[subject].add(host, slices.Concat(rule.Backends, rule.AuthBackends()))
			routes[subject].middlewares = routes[subject].middlewares || rule.NeedsMiddlewares()
		}
	}
	addUnservedRoutes(view, routes)
	return routes
}

// addUnservedRoutes adds the host names that only internal Gateways have.
func addUnservedRoutes(view state.Reader, routes map[Ref]*route) {
	for gw := range state.List[*gatewayv1.Gateway](view, "") {
		if gateway.IsServed(gw) {
			continue
		}
		for r := range hosts.RoutesOf(view, state.KeyOf(gw)) {
			subject := RefOf(r.Object)
			for _, name := range gateway.Names(r, gw) {
				subject.Host = name
				routes[subject] = cmp.Or(routes[subject], &route{internalGateway: state.KeyOf(gw).String()})
			}
		}
	}
}

func (r *route) add(host *ingress.Host, backends []ingress.Backend) {
	r.ports = lists.AppendNew(r.ports, host.Port)
	for _, b := range backends {
		service := Ref{Kind: kindService, Namespace: b.Namespace, Name: b.Service}
		if b.Service != "" && b.Weight > 0 {
			r.services = lists.AppendNew(r.services, service)
			r.backends = lists.AppendNew(r.backends, backend{service, b.Port, b.PortName})
		}
	}
	if host.TLS != nil && r.certificates == nil {
		r.certificates = host.TLS.Certificates
	}
}

// judgeHost checks whether the Services of a host name have ready Pods.
func judgeHost(in *inputs, subject Ref) verdict {
	r := in.routes[subject]
	if r != nil && r.internalGateway != "" {
		text := hostText(subject) + " is not served, because Gateway " + r.internalGateway + " is not public"
		return newVerdict(subject, Degraded, ReasonNotExposed, text, "mainstay lint")
	}
	if r == nil || len(r.services) == 0 {
		return verdict{}
	}
	name := hostText(subject)
	if v, isDown := withoutRouter(in, subject, r); isDown {
		return v
	}
	var unready []Check
	for _, service := range r.services {
		if check := in.checkOf(service); r.isAffectedBy(in, check) {
			unready = append(unready, check)
		}
	}
	if len(unready) == 0 {
		return withOldRouter(in, subject, r)
	}
	slices.SortStableFunc(unready, func(a, b Check) int { return b.State.Compare(a.State) })
	text := in.name(subject).Sprintf("%s has no ready %s", name, wording.Pod)
	v := newVerdict(subject, unready[0].State, reasonNoBackend, text, "")
	v.Since, v.Advisory = unready[0].Since, unready[0].State == Down && unready[0].Advisory
	for _, check := range unready {
		v.DependsOn = append(v.DependsOn, check.Subject)
	}
	isAboutPorts := len(unready[0].Ports) > 0
	if isAboutPorts && v.State == Progressing {
		v.Steps[0].Text = name + " is waiting for a backend"
	} else if isAboutPorts {
		v.Steps[0].Text = name + " has no working backend"
	}
	switch {
	case isAboutPorts && v.State == Degraded, len(unready) < len(r.services):
		v.Steps[0].Text += " for some requests"
		if v.State.IsFailing() {
			v.State = Degraded
		}
	case v.Advisory:
		v.Steps[0].Text = name + " keeps going down"
	case v.State.IsFailing():
		v.State, v.Steps[0].Text = Down, name+" is down"
	}
	return v
}

// isAffectedBy reports whether the check of one of the route's Services has found a problem that its requests meet.
func (r *route) isAffectedBy(in *inputs, check Check) bool {
	if len(check.Ports) == 0 {
		return check.State != Healthy && check.Reason != ReasonNotExposed
	}
	svc, exists := objectOf(in.view, check.Subject).(*corev1.Service)
	return exists && slices.ContainsFunc(check.Ports, func(port int32) bool { return sendsTo(r.backends, svc, port) })
}

// hostText names a host in a sentence.
func hostText(subject Ref) string {
	if subject.Host == ingress.AnyHost {
		return Ref{Kind: subject.Kind, Namespace: subject.Namespace, Name: subject.Name}.String()
	}
	return strings.Replace(subject.Host, "**", "*", 1)
}

// withOldRouter returns the verdict for a host whose Pods are ready. A router without middlewares responds with 503.
func withOldRouter(in *inputs, subject Ref, r *route) verdict {
	if !r.middlewares {
		return verdict{}
	}
	in.watch(Ref{Kind: kindNode})
	for node := range hosts.Routers(in.view) {
		if object.NodeReady(node) && !object.HasFeature(node, ingress.FeatureMiddlewares) {
			text := hostText(subject) + " responds with 503 on a node whose agent is too old for middlewares"
			v := newVerdict(subject, Degraded, reasonRouterTooOld, text, "mainstay get nodes -o wide")
			v.Steps = append(v.Steps, Step{Ref: RefOf(node), Text: "upgrade Mainstay on node " + node.Name})
			return v
		}
	}
	return verdict{}
}

// judgeCertificate checks the best certificate of a host name. A host that names no Secret is self-signed on purpose.
func judgeCertificate(in *inputs, subject Ref) (best verdict) {
	host := subject
	host.Part = ""
	r := in.routes[host]
	if r == nil {
		return verdict{}
	}
	for i, secret := range r.certificates {
		v := certificateIn(in, subject, secret)
		if i == 0 || v.State.Compare(best.State) < 0 {
			best = v
		}
	}
	return best
}

func certificateIn(in *inputs, subject Ref, name ingress.Secret) verdict {
	const command = "mainstay hosts"
	key := state.Key{Namespace: name.Namespace, Name: name.Name}
	in.watch(Ref{Kind: kindSecret, Namespace: key.Namespace, Name: key.Name})
	text := "the certificate of " + hostText(subject)
	issuance := hosts.IssuanceProblem(in.view, name, subject.Host)
	secret, ok := state.Get[*corev1.Secret](in.view, key)
	switch {
	case !ok && isBeingIssued(in.view, key, subject.Host):
		v := newVerdict(subject, Progressing, reasonCertificatePending, text+" is being issued", command)
		return failAfter(in, creationGrace, v, withDetail(text+" has not been issued", issuance))
	case !ok:
		text = withDetail(text+" is missing", issuance)
		return newVerdict(subject, Degraded, reasonCertificateInvalid, text, command)
	}
	certificate, err := ingress.ReadCertificate(secret.Data)
	if err == nil {
		err = ingress.CheckCertificate(certificate, subject.Host, in.now)
	}
	if err != nil {
		text = withDetail(text+" is invalid", err.Error())
		v := newVerdict(subject, Degraded, reasonCertificateInvalid, text, command)
		switch {
		case certificate == nil:
		case in.now.Before(certificate.Leaf.NotBefore):
			v.recheckAt = certificate.Leaf.NotBefore
		case in.now.After(certificate.Leaf.NotAfter):
			v.State = Down // clients that worked until now fail
		}
		return v
	}
	leaf := certificate.Leaf
	warnAt := leaf.NotAfter.Add(-min(certificateWarning, leaf.NotAfter.Sub(leaf.NotBefore)/expiryDivisor))
	if in.now.Before(warnAt) {
		return verdict{recheckAt: warnAt}
	}
	text = withDetail(text+" expires on "+formatDate(leaf.NotAfter), issuance)
	v := newAdvisory(subject, reasonCertificateExpiring, text, command)
	v.Since, v.recheckAt = warnAt, leaf.NotAfter.Add(time.Second)
	return v
}

// isBeingIssued reports whether the CA is expected to issue a missing certificate, and no attempt has failed.
func isBeingIssued(view state.Reader, secret state.Key, host string) bool {
	if managed := tables.CertificateOf(view, secret); managed != nil {
		return managed.Issuing().Status != "False"
	}
	c, requested := state.Get[*object.Certificate](view, secret)
	isFirstValidation := requested && len(c.Status.ChallengeResponses) > 0 && c.Status.Failures <= 1
	hasFailed := requested && c.Status.Message != "" && !isFirstValidation
	return hosts.CertificatePending(view, secret) && !hasFailed && !strings.Contains(host, "*")
}

func certificateOf(host Ref) Ref {
	host.Part = partCertificate
	return host
}
