package kube

import (
	apivalidation "k8s.io/apimachinery/pkg/api/validation"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/addon"
)

// addonFields returns the sections that foreign tools add to fields.txt.
func addonFields() (text string) {
	seen := map[*addon.Tool]bool{}
	for _, k := range object.Kinds() {
		if k.Addon != nil && !seen[k.Addon.Tool] {
			seen[k.Addon.Tool] = true
			text += k.Addon.Fields
		}
	}
	return text
}

func validateAddon(k *addon.Kind, obj object.Object) field.ErrorList {
	v := &addon.Validator{ReservedKeys: validateReservedKeys, Unsupported: unsupportedField, IsWorkload: isWorkload}
	at := field.NewPath("metadata")
	v.Add(apivalidation.ValidateObjectMetaAccessor(obj, !k.ClusterScoped, apivalidation.NameIsDNSSubdomain, at)...)
	v.Add(strictMeta(obj)...)
	if k.Validate != nil {
		k.Validate(v, obj)
	}
	return v.Errors
}

func isWorkload(kind schema.GroupKind) bool {
	_, ok := object.WorkloadKind(kind)
	return ok
}
