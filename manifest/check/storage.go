package check

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/manifest"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
	"github.com/mainstay-cluster/mainstay/manifest/source"
)

// checkStorage reports undeclared claims, classes and volumes that d refers to. If d is a StorageClass, it also checks
// that this cluster can provision its volumes.
func checkStorage(c *manifest.Compilation, d decode.Located) {
	for _, ref := range d.Facts.Volumes {
		namespace := ""
		if ref.Kind == "PersistentVolumeClaim" {
			namespace = d.ID.Namespace
		}
		id := decode.Identity{Kind: ref.Kind, Namespace: namespace, Name: ref.Name}
		if !c.IsMissing(id) {
			continue
		}
		switch {
		case ref.Kind == "StorageClass":
			if !hasClass(c, ref.Name) && !hasVolumeOf(c, ref.Name) {
				const text = "StorageClass %s is not declared in the repository: %s"
				c.RejectUndeclared(id, d.ProblemAt(object.CodeUndeclaredReference, ref.Pos, ref.Field, text,
					display.Shorten(ref.Name), classMappingAdvice(ref.Name)))
			}
		case ref.Kind == "PersistentVolumeClaim" && isStatefulSetClaim(c, id):
		default:
			c.RejectUndeclared(id, d.ProblemAt(object.CodeUndeclaredReference, ref.Pos, ref.Field,
				"%s %s is not declared in the repository: add it", ref.Kind, id.String()))
		}
	}
	if class, ok := d.Object.(*storagev1.StorageClass); ok && !hasClass(c, class.Name) {
		const text = "%s provisions volumes only in other clusters: %s"
		c.Reject(d.ProblemAt(object.CodeUnsupportedValue, d.Pos, "provisioner", text,
			display.Shorten(class.Provisioner), classMappingAdvice(class.Name)))
	}
}

// classMappingAdvice returns the advice for a class that this cluster does not have.
func classMappingAdvice(name string) string {
	const text = "map it to another class in %s, such as spec.storageClasses: {%s: %s}"
	return fmt.Sprintf(text, source.ClusterFile, display.Shorten(name), provision.DefaultStorageClass)
}

// hasClass reports whether the cluster can provision volumes of a class, or maps the class to another one.
func hasClass(c *manifest.Compilation, name string) bool {
	return c.Settings.StorageClasses[name] != "" || canProvision(c, name) // checkClassMappings checks the mapping
}

// hasVolumeOf reports whether the repository declares a PersistentVolume of a class. As in Kubernetes, such a class
// needs no StorageClass object, because the class name only matches volumes with claims.
func hasVolumeOf(c *manifest.Compilation, class string) bool {
	for _, volume := range manifest.OfType[*corev1.PersistentVolume](c.All) {
		if provision.VolumeClass(volume) == class {
			return true
		}
	}
	return false
}

// canProvision reports whether the cluster can provision volumes of a class without mapping it to another one.
func canProvision(c *manifest.Compilation, name string) bool {
	d, declared := c.ByID[decode.Identity{Kind: "StorageClass", Name: name}]
	if !declared {
		return name == provision.DefaultStorageClass
	}
	return provision.Provisioner(d.Object.(*storagev1.StorageClass).Provisioner) != ""
}

// checkClassMappings reports entries in the Cluster's spec.storageClasses that map to a class the cluster cannot
// provision.
func checkClassMappings(c *manifest.Compilation) {
	classes := c.Settings.StorageClasses
	for _, from := range slices.Sorted(maps.Keys(classes)) {
		to := classes[from]
		if canProvision(c, to) || c.Unparsed.MayDeclare("StorageClass", to) {
			continue
		}
		const text = "%s cannot replace %s: " +
			"use %s, or a declared StorageClass that this cluster supports"
		c.Reject(c.Cluster.ProblemAt(object.CodeInvalidReference, c.Cluster.Pos, "spec.storageClasses", text,
			display.Shorten(to), display.Shorten(from), provision.DefaultStorageClass))
	}
}

var ordinalSuffix = regexp.MustCompile(`^(.+)-\d+$`)

// claimTemplate returns the template from which a StatefulSet creates a claim, or nil. mayExist is also true if that
// StatefulSet could not be read. The claim's name is <template>-<StatefulSet>-<ordinal>. Both names may contain
// hyphens, so each hyphen is tried as the separator.
func claimTemplate(c *manifest.Compilation, id decode.Identity) (_ *corev1.PersistentVolumeClaimSpec, mayExist bool) {
	match := ordinalSuffix.FindStringSubmatch(id.Name)
	if match == nil {
		return nil, false
	}
	names := match[1]
	for i := range names {
		if names[i] != '-' {
			continue
		}
		owner := decode.Identity{Kind: "StatefulSet", Namespace: id.Namespace, Name: names[i+1:]}
		mayExist = mayExist || c.Unparsed.MayDeclare(owner.Kind, owner.Name)
		set := manifest.Find[*appsv1.StatefulSet](&c.Objects, owner)
		for j := 0; set != nil && j < len(set.Spec.VolumeClaimTemplates); j++ {
			if template := &set.Spec.VolumeClaimTemplates[j]; template.Name == names[:i] {
				return &template.Spec, true
			}
		}
	}
	return nil, mayExist
}

func isStatefulSetClaim(c *manifest.Compilation, id decode.Identity) bool {
	_, mayExist := claimTemplate(c, id)
	return mayExist
}

// storageNotes returns notes on classes whose parameters are ignored because this cluster replaces their provisioner.
func storageNotes(c *manifest.Compilation) (notes []object.Problem) {
	for d, class := range manifest.OfType[*storagev1.StorageClass](c.All) {
		if len(class.Parameters)+len(class.MountOptions) == 0 {
			continue
		}
		provisioner := class.Provisioner
		if provisioner == provision.LocalVolumes || provisioner == provision.DockerVolumes ||
			provisioner == provision.NoProvisioner {
			continue
		}
		substitute := cmp.Or(c.Settings.StorageClasses[class.Name], provision.DefaultStorageClass)
		const text = "parameters and mountOptions of %s have no effect here: " +
			"its volumes are provisioned like those of class %s"
		notes = append(notes, d.ProblemAt(object.CodeSubstituted, d.Pos, "", text,
			display.Shorten(provisioner), display.Shorten(substitute)))
	}
	return notes
}
