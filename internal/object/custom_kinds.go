package object

import (
	"slices"
	"strings"

	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/version"
)

// Definition is a CustomResourceDefinition.
type Definition = apiextensionsv1.CustomResourceDefinition

// IsBuiltInGroup reports whether Mainstay serves an API group itself. Definitions cannot add kinds to such a group.
// The groups of other tools do not count, because only some of their kinds are built in.
func IsBuiltInGroup(group string) bool {
	return slices.Contains(unstoredGroups, group) ||
		slices.ContainsFunc(kinds, func(k Kind) bool { return k.Group == group && k.Addon == nil })
}

// unstoredGroups are the built-in groups that have no stored kinds.
var unstoredGroups = []string{
	"apiregistration.k8s.io", "authentication.k8s.io", "authorization.k8s.io",
	"certificates.k8s.io", "coordination.k8s.io", "events.k8s.io",
	"flowcontrol.apiserver.k8s.io", "metrics.k8s.io", "resource.k8s.io",
}

// CustomKinds returns a kind for each version in which a definition's objects are served, the preferred version first.
func CustomKinds(d *Definition) (defined []Kind) {
	if IsBuiltInGroup(d.Spec.Group) {
		return nil
	}
	names := &d.Spec.Names
	for _, v := range d.Spec.Versions {
		if !v.Served || ConvertsByWebhook(d) && !v.Storage {
			continue
		}
		defined = append(defined, Kind{
			GroupVersionKind: schema.GroupVersionKind{Group: d.Spec.Group, Version: v.Name, Kind: names.Kind},
			Resource:         names.Plural,
			ShortNames:       names.ShortNames,
			Categories:       names.Categories,
			Namespaced:       d.Spec.Scope == apiextensionsv1.NamespaceScoped,
			Declarable:       true,
			New:              func() Object { return &Custom{Resource: names.Plural} },
			Since:            workloadsLevel,
			Custom:           true,
			Definition:       d,
		})
	}
	slices.SortFunc(defined, func(a, b Kind) int {
		return version.CompareKubeAwareVersionStrings(b.Version, a.Version)
	})
	return defined
}

// ConvertsByWebhook reports whether a definition needs a webhook to convert between its versions. Mainstay calls no
// webhooks, so only the storage version of such a definition is served.
func ConvertsByWebhook(d *Definition) bool {
	return d.Spec.Conversion != nil && d.Spec.Conversion.Strategy == apiextensionsv1.WebhookConverter
}

// DefinedVersion returns the entry for k's version in its CustomResourceDefinition, or nil if k has no definition.
func (k Kind) DefinedVersion() *apiextensionsv1.CustomResourceDefinitionVersion {
	if k.Definition == nil {
		return nil
	}
	for i := range k.Definition.Spec.Versions {
		if v := &k.Definition.Spec.Versions[i]; v.Name == k.Version {
			return v
		}
	}
	return nil
}

// ListName returns the kind of a list of k's objects, such as PodList.
func (k Kind) ListName() string {
	if k.Definition != nil && k.Definition.Spec.Names.ListKind != "" {
		return k.Definition.Spec.Names.ListKind
	}
	return k.Kind + "List"
}

// FindKind finds a kind among the candidates. It accepts the same names as ByName.
func FindKind(candidates []Kind, name string) (Kind, bool) {
	name, group, qualified := strings.Cut(strings.ToLower(name), ".")
	for _, k := range candidates {
		names := append([]string{k.Resource, k.Singular(), strings.ToLower(k.Kind)}, k.ShortNames...)
		if (!qualified || k.Group == group) && slices.Contains(names, name) {
			return k, true
		}
	}
	return Kind{}, false
}

// StoredName returns the name of the CustomObject that holds an object of a custom kind: widgets.example.com:name.
func (k Kind) StoredName(name string) string { return k.Resource + "." + k.Group + ":" + name }

func splitStoredName(stored string) (resource, name string) {
	definition, name, _ := strings.Cut(stored, ":")
	resource, _, _ = strings.Cut(definition, ".")
	return resource, name
}

// FromStored returns a CustomObject as an object of the custom kind k, in k's version. It returns nil if stored is nil
// or holds an object of another kind.
func (k Kind) FromStored(stored Object) Object {
	o, ok := stored.(*CustomObject)
	if !ok || !strings.HasPrefix(o.Name, k.StoredName("")) {
		return nil
	}
	c := o.Unwrap()
	c.SetGroupVersionKind(k.GroupVersionKind)
	return c
}
