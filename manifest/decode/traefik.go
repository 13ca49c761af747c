package decode

import (
	"cmp"
	"encoding/json"
	"maps"
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// Four of Traefik's kinds are built in, but a repository may also declare their CustomResourceDefinitions. An object is
// then a custom resource if routers cannot serve it, or if the repository runs Traefik itself.

// isTraefikKind reports whether a kind is one of Traefik's that are built in.
func isTraefikKind(gvk schema.GroupVersionKind) bool {
	if gvk.Group == object.OldTraefikGroup {
		gvk.Group = object.TraefikVersion.Group
	}
	_, builtIn := object.ByGVK(gvk)
	return builtIn && gvk.Group == object.TraefikVersion.Group
}

// decodeTraefik reads v and returns true if isTraefikKind holds for it.
func (d *Decoder) decodeTraefik(v *yamltree.Value) bool {
	version, kind := yamltree.StringOf(v.Get("apiVersion")), yamltree.StringOf(v.Get("kind"))
	if !isTraefikKind(schema.FromAPIVersionAndKind(version, kind)) {
		return false
	}
	current := yamltree.CloneOf(v)
	current.Set("apiVersion", yamltree.NewString(object.TraefikVersion.String(), v.Get("apiVersion").Position))
	d.declareBuiltInOrCustom(current, v)
	return true
}

// declareBuiltInOrCustom declares current as a built-in object that can still become the custom resource v. If current
// has problems, it declares v as a candidate instead.
func (d *Decoder) declareBuiltInOrCustom(current, v *yamltree.Value) {
	if d.isDecrypting || d.placeholders.SizeIn(v) > 0 { // it must get the same kind with and without the key
		d.declareBuiltIn(current)
		return
	}
	trial := *d
	trial.Problems, trial.declarations, trial.unparsed = yamltree.Problems{}, nil, Unparsed{}
	trial.declareBuiltIn(current)
	d.decodeCustom(v)
	last := &d.declarations[len(d.declarations)-1]
	last.candidate.problemsIfUndefined = trial.Problems.List
	last.candidate.unparsed.Add(last.candidate.gvk.Kind, yamltree.StringOf(v.Get("metadata").Get("name")))
	if len(trial.Problems.List) == 0 {
		custom := *last
		*last = trial.declarations[0]
		last.asCustom = &custom
	}
}

// withoutTraefikFields removes the fields of Traefik's kinds that are ignored, or rejected with a reason. Mainstay's
// types lack them, so they would be reported as misspelled.
func withoutTraefikFields(
	kind object.Kind, v *yamltree.Value, rejected field.ErrorList, ignored map[string]bool,
) *yamltree.Value {
	if kind.Group != object.TraefikVersion.Group {
		return v
	}
	paths := maps.Clone(ignored)
	for _, err := range rejected {
		name := err.Field[strings.LastIndexByte(err.Field, '.')+1:]
		paths[err.Field] = slices.Contains(otherTraefikFields, name)
	}
	return v.Without(paths, "")
}

// otherTraefikFields are the fields of Traefik that may be rejected.
var otherTraefikFields = strings.Fields(`accessControlAllowOriginListRegex allowedHosts caOptional caSecret certSecret
	circuitBreaker clientAuth contentType defaultGeneratedCert digestAuth errors forwardBody grpcWeb healthCheck
	ipv6Subnet isDevelopment maxResponseBodyBytes maxVersion nodePortLB parentRefs passTLSClientCert plugin publicKey
	redis serversTransport sslForceHost sslHost sticky strategy`)

// leaveToTraefik turns the objects of Traefik's kinds back into candidates if routers must not serve them.
func (r *CustomResolver) leaveToTraefik(all []Located) {
	isDefined := func(d Located) bool {
		return d.asCustom != nil && isTraefikKind(d.asCustom.candidate.gvk) &&
			r.definitions[d.asCustom.candidate.gvk.GroupKind()] != nil
	}
	first := slices.IndexFunc(all, isDefined)
	if first < 0 {
		return
	}
	cause := slices.IndexFunc(all, func(d Located) bool { return runsTraefik(d) || isUnusableDefaultOption(d) })
	remedy := "remove that to have Mainstay's own routers serve them"
	if cause < 0 {
		cause = slices.IndexFunc(all, func(d Located) bool { return isBypassedRoute(d, all) })
		remedy = "routers cannot serve that, and another route would reach its Service without its middlewares"
	}
	if cause < 0 {
		return
	}
	text := "is only stored, as are the other objects of Traefik, because of %s (%s): " + remedy
	title := all[cause].Title()
	if all[cause].candidate != nil {
		title = "IngressRoute " + object.Shorten(all[cause].Object.GetName())
	}
	if isUnusableDefaultOption(all[cause]) {
		title = "the default TLSOption"
	}
	r.Notes = append(r.Notes,
		all[first].ProblemAt(object.CodeNoEffect, all[first].Pos, "", text, title, all[cause].Location()))
	for i := range all {
		if isDefined(all[i]) {
			all[i].Declaration = all[i].asCustom
		}
	}
}

// runsTraefik reports whether an object is a workload with Traefik's image.
func runsTraefik(d Located) bool {
	if d.Kind.Workload == nil {
		return false
	}
	template := d.Kind.Workload.Template(d.Object)
	return template != nil && slices.ContainsFunc(template.Spec.Containers, func(c corev1.Container) bool {
		name, _, _ := strings.Cut(path.Base(c.Image), ":")
		return strings.HasSuffix(strings.TrimSuffix(name, "@sha256"), "traefik")
	})
}

// isUnusableDefaultOption reports whether an object is the TLSOption for all hosts, and routers cannot meet it.
func isUnusableDefaultOption(d Located) bool {
	return d.candidate != nil && isTraefikKind(d.candidate.gvk) && d.candidate.gvk.Kind == "TLSOption" &&
		d.Object.GetName() == object.TraefikDefault
}

// isBypassedRoute reports whether an object is an IngressRoute with middlewares that routers cannot serve, while they
// can serve another route to the same Service.
func isBypassedRoute(d Located, all []Located) bool {
	custom, ok := d.Object.(*object.Custom)
	if !ok || d.candidate == nil || !isTraefikKind(d.candidate.gvk) || d.candidate.gvk.Kind != "IngressRoute" {
		return false
	}
	var fields struct {
		Spec struct {
			Routes []struct {
				Middlewares []any
				Services    []struct{ Name, Namespace string }
			}
		}
	}
	_ = json.Unmarshal(custom.Fields, &fields) // skips the fields of another type
	for _, route := range fields.Spec.Routes {
		for _, s := range route.Services {
			namespace := cmp.Or(s.Namespace, custom.Namespace, corev1.NamespaceDefault)
			reaches := func(other Located) bool { return routesTo(other, namespace, s.Name) }
			if len(route.Middlewares) > 0 && !strings.Contains(s.Name, "@") && slices.ContainsFunc(all, reaches) {
				return true
			}
		}
	}
	return false
}

// routesTo reports whether an object is an IngressRoute that routers can serve, with a route to a Service.
func routesTo(d Located, namespace, service string) bool {
	r, ok := d.Object.(*object.IngressRoute)
	if !ok || r.Namespace != namespace {
		return false
	}
	for _, route := range r.Spec.Routes {
		if slices.ContainsFunc(route.Services, func(s object.TraefikService) bool { return s.Name == service }) {
			return true
		}
	}
	return false
}
