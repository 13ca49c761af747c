package kube

import (
	"maps"
	"slices"

	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/kubernetes/pkg/apis/core"
	corevalidation "k8s.io/kubernetes/pkg/apis/core/validation"

	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
)

// The cluster also writes its own annotations to volumes and claims, so reserved keys are checked only on creation.

func validateVolumeCreate(v *core.PersistentVolume) field.ErrorList {
	errs := corevalidation.ValidatePersistentVolume(v, corevalidation.ValidationOptionsForPersistentVolume(v, nil))
	return append(errs, validateReservedKeys(field.NewPath("metadata"), v.Labels, v.Annotations)...)
}

func validateVolumeUpdate(v, old *core.PersistentVolume) field.ErrorList {
	options := corevalidation.ValidationOptionsForPersistentVolume(v, old)
	return corevalidation.ValidatePersistentVolumeUpdate(v, old, options)
}

func validateClaimCreate(c *core.PersistentVolumeClaim) field.ErrorList {
	options := corevalidation.ValidationOptionsForPersistentVolumeClaimCreate()
	errs := corevalidation.ValidatePersistentVolumeClaim(c, options)
	return append(errs, validateReservedKeys(field.NewPath("metadata"), c.Labels, withoutSettings(c.Annotations))...)
}

// validateClaimUpdate validates a change to a claim. Unlike Kubernetes, it lets the requested size shrink, so that a
// commit that grew the claim can be reverted; the volume keeps its size. The data source, which has been used, may
// change too. An unbound claim may change freely.
func validateClaimUpdate(c, old *core.PersistentVolumeClaim) field.ErrorList {
	options := corevalidation.ValidationOptionsForPersistentVolumeClaim(c, old)
	if old.Spec.VolumeName == "" {
		errs := corevalidation.ValidateObjectMetaUpdate(&c.ObjectMeta, &old.ObjectMeta, field.NewPath("metadata"))
		return append(errs, corevalidation.ValidatePersistentVolumeClaim(c, options)...)
	}
	if c.Annotations[dockeropts.SizeAnnotation] != old.Annotations[dockeropts.SizeAnnotation] {
		return field.ErrorList{field.Forbidden(field.NewPath("metadata", "annotations").Key(dockeropts.SizeAnnotation),
			"an existing volume can neither get nor lose a size limit: undo the change, or use a new volume")}
	}
	sized := old.DeepCopy()
	copySize(sized.Spec.Resources.Requests, c.Spec.Resources.Requests)
	copyDataSource(&sized.Spec, &c.Spec)
	return corevalidation.ValidatePersistentVolumeClaimUpdate(c, sized, options)
}

func copyDataSource(spec, source *core.PersistentVolumeClaimSpec) {
	spec.DataSource, spec.DataSourceRef = source.DataSource, source.DataSourceRef
}

// copySize copies the storage size from source to requests. It does nothing if requests has no storage size.
func copySize(requests, source core.ResourceList) {
	if _, ok := requests[core.ResourceStorage]; ok {
		requests[core.ResourceStorage] = source[core.ResourceStorage]
	}
}

// sizeParameter is the only parameter of provision.LocalVolumes.
const sizeParameter = "size"

// strictStorageClass rejects parameters that mean nothing to Mainstay's own provisioner.
func strictStorageClass(c *storagev1.StorageClass) field.ErrorList {
	errs := strictMeta(c)
	if c.Provisioner != provision.LocalVolumes {
		return errs
	}
	at := field.NewPath("parameters")
	for _, key := range slices.Sorted(maps.Keys(c.Parameters)) {
		switch value := c.Parameters[key]; {
		case key != sizeParameter:
			errs = append(errs, field.NotSupported(at, key, []string{sizeParameter}))
		case value != "enforced" && value != "open":
			errs = append(errs, field.NotSupported(at.Key(key), value, []string{"enforced", "open"}))
		}
	}
	return errs
}
