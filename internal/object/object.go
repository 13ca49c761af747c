// Package object defines the kinds that Mainstay knows: their Go types, scopes and short names, whether a repository
// may declare them, and how the workload kinds run Pods. It also interprets the conditions and annotations of Pods
// and nodes. It makes no decisions. object/kube adds Kubernetes' defaults, validation and columns. Start at Kinds.
package object

import (
	"reflect"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/mainstay-cluster/mainstay/internal/object/addon"
)

// GroupVersion is the API group and version of Mainstay's own kinds.
var GroupVersion = schema.GroupVersion{Group: "mainstay.dev", Version: "v1alpha1"}

// Object is anything that Mainstay stores; every k8s.io/api type satisfies it. A stored object is never modified.
type Object interface {
	metav1.Object
	runtime.Object
}

// Kind describes one kind of object. All stored kinds are known at compile time. See also CustomKinds.
// +k8s:deepcopy-gen=false
type Kind struct {
	schema.GroupVersionKind
	Resource   string   // plural and lower case, as in API paths
	ShortNames []string // abbreviations that kubectl accepts instead of Resource
	Categories []string // "all" includes the kind in `kubectl get all`
	Namespaced bool
	Declarable bool          // a repository may declare objects of this kind
	New        func() Object // returns an empty object

	// Singleton kinds always have exactly one object, named after the cluster.
	Singleton bool
	// NoFeed kinds have large objects that nobody watches. Their feed stays empty, so that old versions are not kept in
	// memory.
	NoFeed bool
	// Redact returns a copy without the values that readers may not see. It is nil for kinds without secrets.
	Redact func(obj Object) Object
	// Since is the format level that the cluster must have reached before objects of the kind are written; 0 if the
	// kind has always existed.
	Since int
	// RequiredLevel returns the format level that the cluster must have reached before the fields that an object uses
	// can be stored; 0 if any level will do. It is nil for kinds whose fields have existed from the start.
	RequiredLevel func(obj Object) int
	// Keep reports whether the object stays when its declaration is removed. Only the declared fields are removed then.
	// It is nil for kinds whose objects are always deleted.
	Keep func(obj Object) bool
	// Workload says how the kind runs Pods from a template. It is nil for kinds that are not workloads.
	Workload *Workload
	// Addon is nil unless the kind belongs to a foreign tool.
	Addon *addon.Kind
	// Custom kinds are defined by a CustomResourceDefinition, and their objects have the type Custom. Definition is nil
	// if the kind is only known from an object or from discovery.
	Custom     bool
	Definition *Definition
}

// GroupResource returns the name that Kubernetes' error messages use for the kind.
func (k Kind) GroupResource() schema.GroupResource {
	return schema.GroupResource{Group: k.Group, Resource: k.Resource}
}

// Singular returns the kind's name in lower case, as kubectl accepts it.
func (k Kind) Singular() string {
	if k.Definition != nil && k.Definition.Spec.Names.Singular != "" {
		return k.Definition.Spec.Names.Singular
	}
	return strings.ToLower(k.Kind)
}

// ShallowCopy returns a shallow copy of obj. Its fields, and those of its metadata, may be replaced; everything that
// they point to is shared with obj and must not be changed.
func ShallowCopy(obj Object) Object {
	v := reflect.New(reflect.TypeOf(obj).Elem())
	v.Elem().Set(reflect.ValueOf(obj).Elem())
	return v.Interface().(Object)
}
