package resolve

import (
	"fmt"
	"slices"

	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
	"github.com/mainstay-cluster/mainstay/manifest"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
	"github.com/mainstay-cluster/mainstay/manifest/source"
)

// supplyDefinitions adds a definition for each known kind that the tree uses but does not define, and sets c.Defined.
func supplyDefinitions(c *manifest.Compilation) {
	c.Defined = map[schema.GroupKind]bool{}
	for _, crd := range manifest.OfType[*object.Definition](c.All) {
		c.Defined[schema.GroupKind{Group: crd.Spec.Group, Kind: crd.Spec.Names.Kind}] = true
	}
	for _, d := range c.All {
		if !d.IsCandidate() || c.Defined[d.Header().GroupKind()] {
			continue
		}
		if definition, ok := decode.KnownDefinition(d); ok {
			c.Defined[d.Header().GroupKind()] = true
			c.All = append(c.All, definition)
		}
	}
}

// supplyNamespaces adds the namespaces that nothing declares, but that spec.namespaces lists, that an application
// creates, or that hold objects of Flux or Argo CD. cluster may be nil.
func supplyNamespaces(t manifest.Decoded, all []decode.Located, cluster *decode.Located) []decode.Located {
	declared := map[string]bool{"": true}
	for _, d := range all {
		if d.ID.Kind == "Namespace" {
			declared[d.ID.Name] = true
		}
	}
	supply := func(name string, cause func() source.Place) {
		if declared[name] || object.IsBuiltInNamespace(name) {
			return
		}
		declared[name] = true
		manifest := fmt.Sprintf("{apiVersion: v1, kind: Namespace, metadata: {name: %q}}", name)
		if namespace, ok := decode.Supply(manifest, cause()); ok { // otherwise the objects in it are reported
			all = append(all, namespace)
		}
	}
	if cluster != nil {
		for i, name := range cluster.Object.(*object.Cluster).Spec.Namespaces {
			supply(name, func() source.Place { return entryPlace(cluster, "spec.namespaces", i) })
		}
	}
	for _, app := range t.Applications {
		if app.CreateNamespace && app.Skipped == nil {
			supply(app.TargetNamespace, func() source.Place { return app.Object.Place("") })
		}
	}
	for _, d := range all {
		if h := d.Header(); d.IsCandidate() && source.IsToolKind(h.Group, h.Kind) && !t.Partial {
			supply(h.Namespace, d.Place)
		}
	}
	return all
}

// supplyIngressClasses adds the classes that spec.ingressClasses lists. They replace those of other controllers.
func supplyIngressClasses(all []decode.Located, cluster *decode.Located) []decode.Located {
	if cluster == nil {
		return all
	}
	for i, name := range cluster.Object.(*object.Cluster).Spec.IngressClasses {
		annotations := ""
		id := decode.Identity{Kind: "IngressClass", Name: name}
		j := slices.IndexFunc(all, func(d decode.Located) bool { return d.ID == id })
		if j >= 0 {
			declared := all[j].Object.(*networkingv1.IngressClass)
			if declared.Spec.Controller == traffic.IngressRouter {
				continue
			}
			if traffic.IsDefaultIngressClass(declared) {
				annotations = ", annotations: {" + networkingv1.AnnotationIsDefaultIngressClass + `: "true"}`
			}
			all = slices.Delete(all, j, j+1)
		}
		const text = "{apiVersion: networking.k8s.io/v1, kind: IngressClass, metadata: {name: %q%s}, " +
			"spec: {controller: %s}}"
		manifest := fmt.Sprintf(text, name, annotations, traffic.IngressRouter)
		class, ok := decode.Supply(manifest, entryPlace(cluster, "spec.ingressClasses", i))
		if ok && name != traffic.DefaultIngressClass {
			all = append(all, class)
		}
	}
	return all
}

// entryPlace returns the place of an entry of a list.
func entryPlace(d *decode.Located, list string, i int) source.Place {
	return d.FieldPlace(fmt.Sprintf("%s[%d]", list, i))
}

// withDeclaredNamespaces removes the Namespace of a Compose project if a manifest declares it too. The manifest's gets
// the labels and annotations that it lacks, because controllers read them.
func withDeclaredNamespaces(all []decode.Located) []decode.Located {
	declared := map[string]int{}
	for i, d := range all {
		if d.ID.Kind == "Namespace" && !d.Application.IsProject() {
			declared[d.ID.Name] = i
		}
	}
	isReplaced := func(d decode.Located) bool {
		_, isDeclared := declared[d.ID.Name]
		return isDeclared && d.ID.Kind == "Namespace" && d.Application.IsProject()
	}
	for _, d := range all {
		if isReplaced(d) {
			own := &all[declared[d.ID.Name]]
			own.Declaration = own.WithMetadataOf(d.Object)
		}
	}
	return slices.DeleteFunc(all, isReplaced)
}
