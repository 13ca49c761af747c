package setup

import (
	"cmp"
	"encoding/json"
	"regexp"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/jsontree"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
	"github.com/mainstay-cluster/mainstay/manifest/skip"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/survey"
)

// item is an object that skipping may remove, with what is known about it.
type item struct {
	source.ID
	app     *survey.Verdict // nil outside of applications
	owners  []source.ID     // app, and the applications that declare it
	content map[string]any  // nil if it is unknown
	path    string          // as problems show it

	isWorkload  bool
	isUnread    bool // it is only found in a file that the loader has not decoded
	guardsSites bool // it configures an ingress controller, and may guard all its sites
}

func ownersOf(app *source.Application) (owners []source.ID) {
	for ; app != nil; app = app.Object.Owner {
		owners = append(owners, app.ID)
	}
	return owners
}

// listItems returns all objects that no entry of spec.skip selects, including those of unbuilt applications.
func (r *round) listItems() (items []item) {
	add := func(id source.ID, app *source.Application, d *decode.Declaration, at source.Place) *item {
		it := item{ID: id, owners: ownersOf(app), content: contentOf(d), path: at.Path}
		if app != nil {
			it.app = r.verdicts[app.ID]
		}
		it.guardsSites = it.hasSiteGuard()
		items = append(items, it)
		return &items[len(items)-1]
	}
	for _, d := range r.tree.Objects {
		spec, _ := object.PodSpec(d.Object)
		add(d.Header().ID, d.Application, d.Declaration, d.Place()).isWorkload = spec != nil
	}
	for _, o := range r.tree.Rejected {
		it := add(o.ID, o.Application, nil, source.Place{Path: o.At.Path})
		it.content = r.readPolicy(*it)
	}
	for _, o := range r.tree.Omitted {
		if o.Component != nil && o.Declaration != nil && o.Component.GuardSetting(o.Declaration.Declared) != "" {
			add(o.ID, o.Application, nil, source.Place{}).guardsSites = true
		}
	}
	for _, v := range r.tree.Applications {
		switch {
		case v.Skipped != nil:
		case v.IsProject() && r.runsTraefik(v):
			add(v.ID, v.Application, nil, v.Object.Place("")).guardsSites = true
		case v.IsUnbuilt && !v.IsProject():
			items = append(items, r.readItems(r.unreadFiles(v), v)...)
		}
	}
	return items
}

var traefikImage = regexp.MustCompile(`(?im)\bimage["']?:[^#\n]*traefik([:@"'},_\s]|$)`)

// runsTraefik reports whether a project has Traefik. It reads the text, because the project may be invalid.
func (r *round) runsTraefik(v *survey.Verdict) bool {
	return slices.ContainsFunc(append([]string{v.Object.Place("").Path}, v.Object.MadeOf...), func(name string) bool {
		return traefikImage.Match(r.read(name))
	})
}

// unreadFiles returns the files of an unbuilt application, except those from which others have built objects.
func (r *round) unreadFiles(v *survey.Verdict) []string {
	isBuilt := map[string]bool{}
	for _, d := range r.tree.Objects {
		isBuilt[d.Place().Path] = true
	}
	names := r.onDisk(r.found.reachableFrom(r.directoriesOf(v)))
	return slices.DeleteFunc(names, func(name string) bool { return isBuilt[name] })
}

// readItems returns the guards in the files of an application, which may be nil. A guard is listed for each
// namespace that it may get.
func (r *round) readItems(names []string, v *survey.Verdict) (items []item) {
	var found []item
	var namespaces []string
	for _, name := range names {
		for _, d := range survey.Skim(r.read(name)) {
			it := item{ID: d.ID, content: d.Content, path: name, isUnread: true}
			if namespace := textAt(it.content, "namespace"); source.IsKustomization(name) && namespace != "" {
				namespaces = append(namespaces, namespace)
			}
			if namespace := textAt(it.content, "spec", "targetNamespace"); namespace != "" {
				namespaces = append(namespaces, namespace)
			}
			found = append(found, it)
		}
	}
	if v != nil && v.TargetNamespace != "" {
		namespaces = append(namespaces, v.TargetNamespace)
	}
	for _, it := range found {
		if v != nil {
			it.app, it.owners = v, ownersOf(v.Application)
		}
		it.guardsSites = it.hasSiteGuard()
		hasParameters := it.Kind == "GatewayClass" && jsontree.At(it.content, "spec", "parametersRef") != nil
		if !it.guardsSites && !it.isPolicy() && !it.guardsCluster() && it.Kind != "Namespace" && !hasParameters {
			continue
		}
		if it.isPolicy() && it.isClusterWide() && r.mayBePatched(it.ID, names, v) {
			it.content = nil
		}
		candidates := slices.Clone(namespaces)
		if it.Namespace != "" || len(candidates) == 0 {
			candidates = append(candidates, cmp.Or(it.Namespace, "default"))
		}
		for _, it.Namespace = range slices.Compact(slices.Sorted(slices.Values(candidates))) {
			items = append(items, it)
		}
	}
	return items
}

var ingressControllerName = regexp.MustCompile(`traefik|ingress`)

func (it item) hasSiteGuard() bool {
	if it.Kind == "TLSOption" && it.Name == "default" {
		return true
	}
	isRelease := it.Kind == "HelmRelease" || it.Kind == "Application" || it.Kind == "HelmChartConfig"
	charts := textAt(it.content, "spec", "chart", "spec", "chart") + textAt(it.content, "spec", "source", "chart")
	if !isRelease || !ingressControllerName.MatchString(it.Name+charts) {
		return false
	}
	text, _ := json.Marshal(it.content) // only keys that are not texts fail, which the loader rejects
	return skip.ByName("traefik").GuardSetting(text) != ""
}

// backendsOf returns the Services of a route.
func backendsOf(namespace string, route map[string]any) (services []decode.Identity) {
	visitMaps(route["spec"], func(m map[string]any) {
		for _, key := range []string{"service", "services", "backendRefs"} {
			refs, isList := m[key].([]any)
			if !isList {
				refs = []any{m[key]}
			}
			for _, ref := range refs {
				if ref, ok := ref.(map[string]any); ok {
					in, name := cmp.Or(textAt(ref, "namespace"), namespace), textAt(ref, "name")
					services = append(services, decode.Identity{Kind: "Service", Namespace: in, Name: name})
				}
			}
		}
	})
	return services
}

// isPolicy reports whether an item may guard objects that do not refer to it. What refers to a lost guard, such as a
// Middleware, is rejected by the next load.
func (it item) isPolicy() bool {
	isReferenced := it.Kind == "Middleware" || it.Kind == "TLSOption"
	return skip.MayGuard(it.Group, it.Kind) && !isReferenced
}

var clusterWide = regexp.MustCompile(`Cluster|Global|Admin|^(Validating|Mutating)`)

// isClusterWide reports whether a policy may apply outside of its namespace.
func (it item) isClusterWide() bool {
	return clusterWide.MatchString(it.Kind) || strings.HasSuffix(it.Group, "gatekeeper.sh") ||
		it.Namespace == "istio-system" || strings.Contains(it.Namespace, "$")
}

// guardsCluster reports whether an item may guard any object, so that nothing could stay without it.
func (it item) guardsCluster() bool {
	if !it.isPolicy() || !it.isClusterWide() {
		return it.Kind == "ValidatingAdmissionPolicyBinding"
	}
	_, isLimited := it.targets()
	return !isLimited
}

// guards reports whether an item may restrict another one, or the access to it.
func (it item) guards(other item) bool {
	switch {
	case it.Kind == "Namespace":
		level := textAt(it.content, "metadata", "labels", "pod-security.kubernetes.io/enforce")
		return level != "" && level != "privileged" && other.isWorkload && other.Namespace == it.Name
	case it.Kind == "GatewayClass": // its parameters may keep Gateways private
		return other.Kind == "Gateway" && textAt(other.content, "spec", "gatewayClassName") == it.Name
	case it.Namespace != other.Namespace, it.Kind == "TCPRoute", it.Kind == "UDPRoute": // those only open a port
		return false
	case survey.IsRoute(it.Kind): // it may ask for a password on a path that the other would then serve
		theirs := backendsOf(other.Namespace, other.content)
		isShared := func(id decode.Identity) bool { return slices.Contains(theirs, id) }
		mayShare := it.content == nil || slices.ContainsFunc(backendsOf(it.Namespace, it.content), isShared)
		return survey.IsRoute(other.Kind) && mayShare
	case !it.isPolicy():
		return false
	}
	var targets []string
	for _, key := range []string{"targetRef", "targetRefs"} {
		visitMaps(jsontree.At(it.content, "spec", key), func(ref map[string]any) {
			targets = append(targets, textAt(ref, "kind")+" "+textAt(ref, "name"))
		})
	}
	if len(targets) > 0 {
		return slices.Contains(targets, other.Kind+" "+other.Name)
	}
	selector := jsontree.At(it.content, "spec", "podSelector", "matchLabels")
	if selector == nil {
		selector = jsontree.At(it.content, "spec", "endpointSelector", "matchLabels")
	}
	if !strings.HasSuffix(it.Kind, "NetworkPolicy") && (survey.IsRoute(other.Kind) || other.Kind == "Gateway") {
		return true
	}
	return other.isWorkload && !other.contradicts(selector)
}

// podLabels returns the labels of a workload's Pods, or nil.
func (it item) podLabels() map[string]any {
	template := jsontree.At(it.content, "spec", "template")
	if it.Kind == "Pod" {
		template = it.content
	}
	labels, _ := jsontree.At(template, "metadata", "labels").(map[string]any)
	return labels
}

// contradicts reports whether a workload's Pods have another value for a label of a selector. They may get further
// labels, so a missing one decides nothing.
func (it item) contradicts(selector any) bool {
	wanted, _ := selector.(map[string]any)
	for key := range wanted {
		if has, want := textAt(it.podLabels(), key), textAt(wanted, key); has != "" && has != want && isName(want) {
			return true
		}
	}
	return false
}

func (it item) isSelectedBy(service item) bool {
	selector, _ := jsontree.At(service.content, "spec", "selector").(map[string]any)
	for key := range selector {
		if textAt(it.podLabels(), key) != textAt(selector, key) {
			return false
		}
	}
	return it.isWorkload && len(selector) > 0
}
