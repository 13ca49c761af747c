package overview

import (
	"encoding/json"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// Object summarizes an object of any kind. Most kinds have a State only while something is wrong.
type Object struct {
	Item
	// Group is set only for a custom kind, whose name may also be that of another kind.
	Group  string `json:"group,omitempty"`
	Commit string `json:"commit,omitempty"` // the commit that last changed it
	File   *File  `json:"file,omitempty"`
}

// ObjectPage is the view of one object of any kind.
type ObjectPage struct {
	Object *Object                `json:"object,omitempty"` // nil if it is hidden or does not exist
	Author string                 `json:"author,omitempty"` // of Object.Commit
	Owner  *metav1.OwnerReference `json:"owner,omitempty"`
	YAML   *Manifest              `json:"yaml,omitempty"` // nil if the user may list the object, but not get it
	Events List[Event]            `json:"events"`
	Findings
}

// ObjectPage returns the view of an object. If group is "", a built-in kind is preferred.
func (v *Viewer) ObjectPage(ref health.Ref, group string) ObjectPage {
	for _, kind := range v.Objects.kinds() {
		if kind.Kind != ref.Kind || group != "" && kind.Group != group {
			continue
		}
		if obj := v.Objects.find(kind, ref.Namespace, ref.Name); obj != nil {
			return v.objectPageOf(kind, obj)
		}
	}
	return ObjectPage{}
}

func (v *Viewer) objectPageOf(kind object.Kind, obj object.Object) ObjectPage {
	page := ObjectPage{
		Object: new(v.objectOf(kind, obj)),
		Owner:  metav1.GetControllerOf(obj),
		Events: eventsOf(v.Objects, []object.Object{obj}),
	}
	if source, ok := v.Objects.sourceOf(obj); ok {
		page.Author = source.Spec.Author
	}
	if !kind.Custom {
		page.Findings = v.Health.findingOf(page.Object.Ref)
	}
	if v.Objects.Allows("get", kind.Group, kind.Resource, obj.GetNamespace()) {
		page.YAML = liveYAML(kind, obj)
	}
	return page
}

// Secrets returns the Secret that the page shows, if any, without its content.
func (p ObjectPage) Secrets() []object.Object {
	if p.Object == nil {
		return nil
	}
	return secretsAmong([]Object{*p.Object})
}

func secretsAmong(objects []Object) (secrets []object.Object) {
	for _, o := range objects {
		if o.Kind == "Secret" && o.Group == "" {
			meta := metav1.ObjectMeta{Namespace: o.Namespace, Name: o.Name}
			secrets = append(secrets, &corev1.Secret{ObjectMeta: meta})
		}
	}
	return secrets
}

func (v *Viewer) objectOf(kind object.Kind, obj object.Object) Object {
	o := Object{Item: Item{Ref: health.RefOf(obj)}}
	switch {
	case kind.Custom:
		o.Group = kind.Group
	case kind.Workload != nil && metav1.GetControllerOfNoCopy(obj) == nil || kind.Kind == "Pod":
		o.Item = v.workloadItem(obj)
	default:
		if item := v.Health.itemOf(o.Ref); item.State != health.Healthy {
			o.Item = item
		}
		o.Compose = composeview.NamedPart(obj)
	}
	if source, ok := v.Objects.sourceOf(obj); ok {
		o.Commit, o.File = object.ShortHash(source.Spec.Commit), fileOf(source)
	}
	return o
}

// liveYAML returns a visible object as kubectl shows it, but without values whose names suggest a secret. It never has
// the values of a Secret, whoever asks.
func liveYAML(kind object.Kind, obj object.Object) *Manifest {
	if kind.Redact != nil {
		obj = kind.Redact(obj)
	}
	shown := obj.DeepCopyObject().(object.Object)
	shown.GetObjectKind().SetGroupVersionKind(kind.GroupVersionKind)
	shown.SetManagedFields(nil)
	shown.SetResourceVersion("")      // it counts the writes to all objects
	encoded, _ := json.Marshal(shown) // the store has encoded it before
	return yamlOf(encoded, func(*document) map[string]Author { return nil })
}

// kinds returns the kinds that the API serves, each in one version. The built-in ones come first.
func (o *Objects) kinds() []object.Kind {
	custom, isCustom := []object.Kind{}, map[schema.GroupKind]bool{}
	for _, kind := range state.CustomKinds(o.View) {
		if !isCustom[kind.GroupKind()] {
			isCustom[kind.GroupKind()] = true
			custom = append(custom, kind)
		}
	}
	builtIn := slices.DeleteFunc(object.Kinds(), func(kind object.Kind) bool {
		return !state.HasKind(o.View, kind) || isCustom[kind.GroupKind()]
	})
	return append(builtIn, custom...)
}
