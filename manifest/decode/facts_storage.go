package decode

import (
	"fmt"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// addStorage records the claims, classes and volumes that an object refers to.
func (f *Facts) addStorage(obj object.Object, v *yamltree.Value) {
	switch o := obj.(type) {
	case *corev1.PersistentVolumeClaim:
		f.addClaimSpec("spec", o, v)
		return
	case *appsv1.StatefulSet:
		for i := range o.Spec.VolumeClaimTemplates {
			f.addClaimSpec(fmt.Sprintf("spec.volumeClaimTemplates[%d].spec", i), &o.Spec.VolumeClaimTemplates[i], v)
		}
	}
	spec, specPath := object.PodSpec(obj)
	if spec == nil {
		return
	}
	for i := range spec.Volumes {
		field := fmt.Sprintf("%s.volumes[%d]", specPath, i)
		switch volume := &spec.Volumes[i]; {
		case volume.PersistentVolumeClaim != nil && !hasClaimTemplate(obj, volume) && !hasImageClaim(obj, volume):
			name := volume.PersistentVolumeClaim.ClaimName
			f.addStorageRef("PersistentVolumeClaim", name, field+".persistentVolumeClaim.claimName", v)
		case volume.Ephemeral != nil && volume.Ephemeral.VolumeClaimTemplate != nil:
			claim := &corev1.PersistentVolumeClaim{Spec: volume.Ephemeral.VolumeClaimTemplate.Spec}
			claim.Annotations = volume.Ephemeral.VolumeClaimTemplate.Annotations
			f.addClaimSpec(field+".ephemeral.volumeClaimTemplate.spec", claim, v)
		}
	}
}

// hasClaimTemplate reports whether one of a StatefulSet's claim templates replaces this volume of its Pod template.
func hasClaimTemplate(obj object.Object, volume *corev1.Volume) bool {
	set, ok := obj.(*appsv1.StatefulSet)
	return ok && slices.ContainsFunc(set.Spec.VolumeClaimTemplates, func(c corev1.PersistentVolumeClaim) bool {
		return c.Name == volume.Name
	})
}

// hasImageClaim reports whether the cluster creates the claim of a Deployment's volume when it is needed.
func hasImageClaim(obj object.Object, volume *corev1.Volume) bool {
	d, ok := obj.(*appsv1.Deployment)
	if !ok {
		return false
	}
	template := &d.Spec.Template
	return dockeropts.IsImageClaim(template.Annotations, &template.Spec, volume.PersistentVolumeClaim.ClaimName)
}

// addClaimSpec records the class and the volume that a claim refers to. specPath is the field path of its spec.
func (f *Facts) addClaimSpec(specPath string, claim *corev1.PersistentVolumeClaim, v *yamltree.Value) {
	if class, specified := provision.ClaimClass(claim); specified && class != "" {
		f.addStorageRef("StorageClass", class, specPath+".storageClassName", v)
	}
	// Volumes that Mainstay provisions are named pvc-… and are not declared in the repository.
	if name := claim.Spec.VolumeName; name != "" && !strings.HasPrefix(name, "pvc-") {
		f.addStorageRef("PersistentVolume", name, specPath+".volumeName", v)
	}
}

func (f *Facts) addStorageRef(kind, name, field string, v *yamltree.Value) {
	if name == "" {
		return // validation reports this
	}
	_, pos, _ := v.Lookup(field)
	f.Volumes = append(f.Volumes, Reference{Kind: kind, Name: name, Field: field, Pos: pos})
}
