package setup

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/netip"
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/lists"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
	"github.com/mainstay-cluster/mainstay/manifest"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
	"github.com/mainstay-cluster/mainstay/manifest/skip"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/survey"
)

// Suggestions are what would make a tree acceptable.
type Suggestions struct {
	Settings  []Setting
	Ignore    []string // paths as problems show them
	Decisions []string // what a person must decide
}

// suggester collects Suggestions.
type suggester struct {
	Suggestions
	spec     object.ClusterSpec
	declared map[decode.Identity]object.Object
	// volumeClasses holds the classes of PersistentVolumes, which need no mapping.
	volumeClasses map[string]bool
}

// Suggest returns what a tree's settings lack. Applying them may reveal more.
func Suggest(tree *survey.Survey, problems []object.Problem) Suggestions {
	s := &suggester{declared: map[decode.Identity]object.Object{}, volumeClasses: map[string]bool{}}
	for _, d := range tree.Objects {
		s.declared[d.ID] = d.Object
		if c, ok := d.Object.(*object.Cluster); ok {
			s.spec = c.Spec
		}
		if d.ID.Kind == "PersistentVolume" {
			s.volumeClasses[textAt(contentOf(d.Declaration), "spec", "storageClassName")] = true
		}
	}
	unknownKinds := s.suggestSkips(tree, problems)
	for _, d := range tree.Objects {
		h := d.Header()
		if !unknownKinds[h.Kind] || !d.IsCandidate() {
			s.addNamespace(h.Namespace)
		}
		if d.ID.Kind != "Secret" && d.ID.Kind != "CustomResourceDefinition" && d.ID.Kind != "PersistentVolume" {
			visitMaps(contentOf(d.Declaration), s.addClasses)
		}
		if class, ok := d.Object.(*storagev1.StorageClass); ok {
			s.addStorageClass(class.Name)
		}
	}
	for _, app := range tree.Applications {
		if app.Skipped == nil && app.Kind != object.ComposeKind { // a project declares its namespace
			s.addNamespace(app.TargetNamespace)
		}
	}
	for _, o := range tree.Omitted {
		if o.Declaration != nil && (o.Kind == "IPAddressPool" || o.Kind == "CiliumLoadBalancerIPPool") {
			visitMaps(contentOf(o.Declaration)["spec"], s.addAddresses)
		}
	}
	s.suggestServiceAddresses(tree)
	s.suggestLeftovers(tree, problems)
	s.suggestIgnores(problems)
	return s.Suggestions
}

// SuggestURLs returns the addresses of the applications that deploy a directory of this repository, but would fetch it.
// Detect cannot see those that a template produces. The result is empty if Detect has found an address.
func (r *Repository) SuggestURLs(tree *survey.Survey) (settings []Setting) {
	if len(r.URLs) > 0 {
		return nil
	}
	for _, app := range tree.Applications {
		for _, origin := range app.Artifacts {
			dir := path.Join(".", origin.Path)
			if app.Status == survey.NotFetched && app.Kind == "Application" && dir != "." && r.dirs[dir] {
				r.addURL(origin.URL)
			}
		}
	}
	for _, url := range r.URLs {
		settings = append(settings, Setting{Field: "repositoryURLs", Value: url})
	}
	return settings
}

func contentOf(d *decode.Declaration) (content map[string]any) {
	if d != nil {
		_ = json.Unmarshal(d.Declared, &content) // what is not JSON has a problem, and no content
	}
	return content
}

func (s *suggester) add(setting Setting) {
	s.Settings = lists.AppendNew(s.Settings, setting)
}

func (s *suggester) decide(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !slices.Contains(s.Decisions, text) {
		s.Decisions = append(s.Decisions, text)
	}
}

// isName reports whether text can be the name of an object, and is not a variable or a placeholder.
func isName(text string) bool {
	return len(validation.IsDNS1123Subdomain(text)) == 0 && !strings.Contains(text, "encrypted")
}

func (s *suggester) addNamespace(name string) {
	isDeclared := s.declared[decode.Identity{Kind: "Namespace", Name: name}] != nil
	if isName(name) && !strings.Contains(name, ".") && !isDeclared && !object.IsBuiltInNamespace(name) {
		s.add(Setting{Field: "namespaces", Value: name})
	}
}

// addClasses handles the classes that a map names, in a manifest or in a chart's values.
func (s *suggester) addClasses(m map[string]any) {
	s.addStorageClass(textAt(m, "storageClassName"))
	s.addStorageClass(textAt(m, "storageClass"))
	s.addIngressClass(cmp.Or(textAt(m, "ingressClassName"), textAt(m, traffic.IngressClassAnnotation)))
	visitMaps(m["ingress"], func(ingress map[string]any) { s.addIngressClass(textAt(ingress, "className")) })
}

func (s *suggester) addStorageClass(name string) {
	class, _ := s.declared[decode.Identity{Kind: "StorageClass", Name: name}].(*storagev1.StorageClass)
	works := name == provision.DefaultStorageClass || s.volumeClasses[name] ||
		class != nil && provision.Provisioner(class.Provisioner) != ""
	if isName(name) && !works && s.spec.StorageClasses[name] == "" {
		s.add(Setting{Field: "storageClasses", Key: name, Value: provision.DefaultStorageClass})
	}
}

func (s *suggester) addIngressClass(name string) {
	class, _ := s.declared[decode.Identity{Kind: "IngressClass", Name: name}].(*networkingv1.IngressClass)
	switch {
	case !isName(name) || name == traffic.DefaultIngressClass || slices.Contains(s.spec.IngressClasses, name):
	case class != nil: // it is served, or its controller is deployed
	case traffic.IngressController(name, nil) == "":
		s.decide("Ingresses of class %s are not served, because routers listen on all addresses of the nodes. "+
			"If that is safe, add %[1]s to spec.ingressClasses.", name)
	default:
		s.add(Setting{Field: "ingressClasses", Value: name})
	}
}

// addAddresses handles a part of a pool of MetalLB or Cilium.
func (s *suggester) addAddresses(m map[string]any) {
	listed, _ := m["addresses"].([]any)
	if start := textAt(m, "start"); start != "" {
		listed = append(listed, start+"-"+cmp.Or(textAt(m, "stop"), start))
	}
	for _, entry := range append(listed, m["cidr"]) {
		text, _ := entry.(string)
		text = strings.ReplaceAll(text, " ", "")
		first, _, _ := strings.Cut(strings.ReplaceAll(text, "/", "-"), "-")
		if address, err := netip.ParseAddr(first); err == nil && address.Is4() && s.spec.LoadBalancer == nil {
			s.add(Setting{Field: "loadBalancer.addresses", Value: text})
		}
	}
}

// suggestServiceAddresses handles the addresses that Services ask for, if no pool provides any.
func (s *suggester) suggestServiceAddresses(tree *survey.Survey) {
	isPool := func(setting Setting) bool { return setting.Field == "loadBalancer.addresses" }
	if s.spec.LoadBalancer != nil || slices.ContainsFunc(s.Settings, isPool) {
		return
	}
	var addresses []string
	allAsk := true
	for _, svc := range manifest.OfType[*corev1.Service](tree.Objects) {
		if address, err := netip.ParseAddr(svc.Spec.LoadBalancerIP); err == nil && address.Is4() {
			addresses = append(addresses, address.String())
		} else if svc.Spec.Type == corev1.ServiceTypeLoadBalancer && !traffic.BalancedByNodes(svc, true) {
			allAsk = false
		}
	}
	for _, address := range addresses {
		if allAsk {
			s.add(Setting{Field: "loadBalancer.addresses", Value: address})
		} else { // the others would lose the nodes' addresses
			s.decide("Add the addresses that Services ask for (%s) to spec.loadBalancer.addresses, and a free one "+
				"for each other LoadBalancer.", display.ListSome(addresses, 3, ", "))
		}
	}
}

// suggestLeftovers skips the routes and bindings that only serve a skipped component.
func (s *suggester) suggestLeftovers(tree *survey.Survey, problems []object.Problem) {
	if tree.SkippedOwner == nil {
		return
	}
	for _, d := range tree.Objects {
		var needs []decode.Identity
		if role, _ := manifest.BindingOf(d.Object); role.Kind == "Role" {
			needs = append(needs, decode.Identity{Kind: role.Kind, Namespace: d.ID.Namespace, Name: role.Name})
		} else if role.Name != "" {
			needs = append(needs, decode.Identity{Kind: role.Kind, Name: role.Name})
		} else if survey.IsRoute(d.ID.Kind) {
			needs = backendsOf(d.ID.Namespace, contentOf(d.Declaration))
		}
		isOther := func(id decode.Identity) bool { return s.declared[id] != nil || tree.SkippedOwner(id) == "" }
		isRejected := func(p object.Problem) bool {
			return p.Code == object.CodeUndeclaredReference && p.Object == d.Title()
		}
		if len(needs) > 0 && !slices.ContainsFunc(needs, isOther) && slices.ContainsFunc(problems, isRejected) {
			s.add(skipSetting(d.Header().ID, "it only serves "+tree.SkippedOwner(needs[0])+", which is skipped"))
		}
	}
}

// suggestSkips handles the kinds that Mainstay does not support, and returns them.
func (s *suggester) suggestSkips(tree *survey.Survey, problems []object.Problem) (kinds map[string]bool) {
	kinds = map[string]bool{}
	isComplete := true
	for _, p := range problems {
		isComplete = isComplete && p.Code != object.CodeUnavailable
		kinds[p.Subject] = kinds[p.Subject] || p.Code == object.CodeUnsupportedKind
	}
	for _, d := range tree.Objects {
		h := d.Header()
		if !d.IsCandidate() || h.Kind == "" {
			continue
		}
		isUnsupported := kinds[h.Kind] && !s.isDefined(tree, h)
		rule := skipSetting(source.ID{Group: h.Group, Kind: h.Kind}, "").Value
		switch effect := decode.OperatorEffect(h.Group, h.Kind); {
		case skip.MayGuard(h.Group, h.Kind) && effect != "": // a definition does not make it work
			s.decide("%s is not enforced, and may guard something: %s. Then remove it, or add %s to spec.skip.",
				h.Kind, effect, rule)
		case !isUnsupported:
		case skip.MayGuard(h.Group, h.Kind):
			s.decide("%s is not enforced, and may guard something. Replace it, or add %s to spec.skip.", h.Kind, rule)
		case effect != "":
			s.add(Setting{Field: "skip", Value: rule, Comment: effect})
		case isComplete: // otherwise a chart may define it
			s.add(Setting{Field: "skip", Value: rule, Comment: "it needs an operator that writes to the API"})
		}
	}
	return kinds
}

func (s *suggester) isDefined(tree *survey.Survey, h decode.Header) bool {
	return slices.ContainsFunc(tree.Objects, func(d decode.Located) bool {
		crd, ok := d.Object.(*object.Definition)
		return ok && crd.Spec.Group == h.Group && crd.Spec.Names.Kind == h.Kind
	})
}

// suggestIgnores lists the files that are not manifests at all.
func (s *suggester) suggestIgnores(problems []object.Problem) {
	for _, p := range problems {
		isForeign := p.Code == object.CodeInvalidManifest && p.Object == "" && path.Base(p.Path) != source.ClusterFile
		if isForeign && !slices.Contains(s.Ignore, p.Path) {
			s.Ignore = append(s.Ignore, p.Path)
		}
	}
}

// IsManifest reports whether a file's text seems to declare an object, so that it must not be ignored.
func IsManifest(text []byte) bool {
	return strings.Contains(string(text), "apiVersion") || strings.Contains(string(text), "metadata")
}
