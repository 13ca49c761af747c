package load

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"

	"github.com/mainstay-cluster/mainstay/object"
)

// storageRef is a reference from a Pod to a claim, or from a claim to its class or volume.
type storageRef struct {
	kind  string
	name  string
	field string
	at    position
}

// storage records the claims, classes and volumes that an object refers to.
func (f *facts) storage(obj object.Object, v *value) {
	switch o := obj.(type) {
	case *corev1.PersistentVolumeClaim:
		f.claim("spec", o, v)
		return
	case *appsv1.StatefulSet:
		for i := range o.Spec.VolumeClaimTemplates {
			f.claim(fmt.Sprintf("spec.volumeClaimTemplates[%d].spec", i), &o.Spec.VolumeClaimTemplates[i], v)
		}
	}
	spec, at := object.PodSpec(obj)
	if spec == nil {
		return
	}
	for i := range spec.Volumes {
		field := fmt.Sprintf("%s.volumes[%d]", at, i)
		switch volume := &spec.Volumes[i]; {
		case volume.PersistentVolumeClaim != nil && !madeBySet(obj, volume):
			name := volume.PersistentVolumeClaim.ClaimName
			f.needs("PersistentVolumeClaim", name, field+".persistentVolumeClaim.claimName", v)
		case volume.Ephemeral != nil && volume.Ephemeral.VolumeClaimTemplate != nil:
			claim := &corev1.PersistentVolumeClaim{Spec: volume.Ephemeral.VolumeClaimTemplate.Spec}
			claim.Annotations = volume.Ephemeral.VolumeClaimTemplate.Annotations
			f.claim(field+".ephemeral.volumeClaimTemplate.spec", claim, v)
		}
	}
}

// madeBySet reports whether one of a StatefulSet's claim templates replaces this volume of its Pod template.
func madeBySet(obj object.Object, volume *corev1.Volume) bool {
	set, ok := obj.(*appsv1.StatefulSet)
	return ok && slices.ContainsFunc(set.Spec.VolumeClaimTemplates, func(c corev1.PersistentVolumeClaim) bool {
		return c.Name == volume.Name
	})
}

// claim records the class and the volume that a claim refers to. at is the field path of its spec.
func (f *facts) claim(at string, claim *corev1.PersistentVolumeClaim, v *value) {
	if class, named := object.ClaimClass(claim); named && class != "" {
		f.needs("StorageClass", class, at+".storageClassName", v)
	}
	// Volumes that Mainstay provisions are named pvc-… and are not declared in the repository.
	if name := claim.Spec.VolumeName; name != "" && !strings.HasPrefix(name, "pvc-") {
		f.needs("PersistentVolume", name, at+".volumeName", v)
	}
}

func (f *facts) needs(kind, name, field string, v *value) {
	if name == "" {
		return // validation reports this
	}
	_, at, _ := v.place(field)
	f.volumes = append(f.volumes, storageRef{
		kind:  kind,
		name:  name,
		field: field,
		at:    at,
	})
}

// storage reports undeclared claims, classes and volumes that d refers to. If d is a StorageClass, it also checks that
// this cluster can provision its volumes.
func (c *cross) storage(d located, missed *unread) {
	for _, ref := range d.facts.volumes {
		namespace := ""
		if ref.kind == "PersistentVolumeClaim" {
			namespace = d.id.namespace
		}
		id := identity{kind: ref.kind, namespace: namespace, name: ref.name}
		if _, declared := c.byIdentity[id]; declared || missed.mayDeclare(ref.kind, ref.name) {
			continue
		}
		switch {
		case ref.kind == "StorageClass":
			if !c.hasClass(ref.name) {
				const text = "StorageClass %s is not declared in the repository: %s"
				c.add(d.problem(ref.at, ref.field, text, object.Shorten(ref.name), mapClass(ref.name)))
			}
		case ref.kind == "PersistentVolumeClaim" && c.madeClaim(id, missed):
		default:
			c.add(d.problem(ref.at, ref.field, "%s %s is not declared in the repository: add it", ref.kind, id.shown()))
		}
	}
	if class, ok := d.Object.(*storagev1.StorageClass); ok && !c.hasClass(class.Name) {
		const text = "%s makes volumes in other clusters only: %s"
		c.add(d.problem(d.at, "provisioner", text, object.Shorten(class.Provisioner), mapClass(class.Name)))
	}
}

// mapClass returns the advice for a class that this cluster does not have.
func mapClass(name string) string {
	const text = "say in %s which class takes its place, such as spec.storageClasses: {%s: %s}"
	return fmt.Sprintf(text, clusterFile, object.Shorten(name), object.DefaultStorageClass)
}

// hasClass reports whether the cluster can provision volumes of a class, or maps the class to another one.
func (c *cross) hasClass(name string) bool {
	if c.cluster != nil {
		if to := c.cluster.Object.(*object.Cluster).Spec.StorageClasses[name]; to != "" {
			return true // classTargets checks that class
		}
	}
	return c.isOurs(name)
}

// isOurs reports whether the cluster can provision volumes of a class without mapping it to another one.
func (c *cross) isOurs(name string) bool {
	d, declared := c.byIdentity[identity{kind: "StorageClass", name: name}]
	if !declared {
		return name == object.DefaultStorageClass
	}
	return object.Provisioner(d.Object.(*storagev1.StorageClass).Provisioner) != ""
}

// classTargets reports entries in the Cluster's spec.storageClasses that map to a class the cluster cannot provision.
func (c *cross) classTargets(missed *unread) {
	if c.cluster == nil {
		return
	}
	classes := c.cluster.Object.(*object.Cluster).Spec.StorageClasses
	for _, from := range slices.Sorted(maps.Keys(classes)) {
		to := classes[from]
		if c.isOurs(to) || missed.mayDeclare("StorageClass", to) {
			continue
		}
		const text = "%s cannot take the place of %s: " +
			"want %s, or a StorageClass of the repository that this cluster carries out"
		c.add(c.cluster.problem(c.cluster.at, "spec.storageClasses", text,
			object.Shorten(to), object.Shorten(from), object.DefaultStorageClass))
	}
}

var withOrdinal = regexp.MustCompile(`^(.+)-\d+$`)

// madeClaim reports whether a StatefulSet creates a claim with this name: <template>-<StatefulSet>-<ordinal>. Both
// names may contain hyphens, so it tries each hyphen as the separator.
func (c *cross) madeClaim(id identity, missed *unread) bool {
	match := withOrdinal.FindStringSubmatch(id.name)
	if match == nil {
		return false
	}
	names := match[1]
	for i := range names {
		if names[i] != '-' {
			continue
		}
		template, name := names[:i], names[i+1:]
		if missed.mayDeclare("StatefulSet", name) {
			return true
		}
		d, ok := c.byIdentity[identity{kind: "StatefulSet", namespace: id.namespace, name: name}]
		if ok && slices.ContainsFunc(d.Object.(*appsv1.StatefulSet).Spec.VolumeClaimTemplates,
			func(claim corev1.PersistentVolumeClaim) bool { return claim.Name == template }) {
			return true
		}
	}
	return false
}

// storageNotes returns notes on classes whose parameters are ignored because this cluster replaces their provisioner.
func (c *cross) storageNotes(all []located) (notes []object.Problem) {
	for _, d := range all {
		class, ok := d.Object.(*storagev1.StorageClass)
		if !ok || len(class.Parameters)+len(class.MountOptions) == 0 {
			continue
		}
		by := class.Provisioner
		if by == object.LocalVolumes || by == object.DockerVolumes || by == object.NoProvisioner {
			continue
		}
		instead := object.DefaultStorageClass
		if c.cluster != nil {
			if to := c.cluster.Object.(*object.Cluster).Spec.StorageClasses[class.Name]; to != "" {
				instead = to
			}
		}
		const text = "parameters and mountOptions of %s mean nothing here: its volumes are made like those of class %s"
		notes = append(notes, d.problem(d.at, "", text, object.Shorten(by), object.Shorten(instead)))
	}
	return notes
}
