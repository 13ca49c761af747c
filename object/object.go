// Package object defines the kinds that Mainstay knows: their Go types, scopes and short names, whether a repository
// may declare them, and how those that run Pods work. It also gives meaning to the conditions and annotations of Pods
// and nodes. It makes no decisions. object/kube adds Kubernetes' defaults, validation and columns. Start at Kinds.
package object

import (
	"reflect"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
)

// Object is anything that Mainstay stores; every k8s.io/api type satisfies it. A stored object is never modified.
type Object interface {
	metav1.Object
	runtime.Object
}

// Kind describes one kind of object. All stored kinds are known when the program is built. See also CustomKinds.
type Kind struct {
	schema.GroupVersionKind
	Resource   string   // plural and lower case, as in API paths
	ShortNames []string // what kubectl accepts instead of Resource
	Categories []string // "all" includes the kind in `kubectl get all`
	Namespaced bool
	Declarable bool          // a repository may declare it
	New        func() Object // returns an empty object

	// Singleton kinds always have exactly one object, named after the cluster.
	Singleton bool
	// NoFeed kinds have large objects that nobody follows. Their feed stays empty, so that it keeps none in memory.
	NoFeed bool
	// Redact returns a copy without what readers may not see. It is nil for kinds without secrets.
	Redact func(obj Object) Object
	// Since is the format level that the cluster must have reached before objects of the kind are written; 0 if it has
	// existed from the start.
	Since int
	// Needs returns the format level that the cluster must have reached because of the fields that an object uses; 0 if
	// any will do. It is nil for kinds whose fields have existed from the start.
	Needs func(obj Object) int
	// Keep reports whether the object stays when its declaration is removed. Only the declared fields are removed then.
	// It is nil for kinds whose objects are always deleted.
	Keep func(obj Object) bool
	// Workload says how the kind runs Pods from a template. It is nil for kinds that do not.
	Workload *Workload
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
	return lower(k.Kind)
}

// Shallow returns a shallow copy of obj. Its fields, and those of its metadata, may be replaced; everything that they
// point to is shared with obj and must not be changed.
func Shallow(obj Object) Object {
	v := reflect.New(reflect.TypeOf(obj).Elem())
	v.Elem().Set(reflect.ValueOf(obj).Elem())
	return v.Interface().(Object)
}
