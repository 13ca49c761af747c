// Package podspec interprets the spec of a Pod: what it refers to, which resources it needs, and what can change while
// it runs. Start at References.
package podspec

import (
	"fmt"
	"iter"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// Reference says that the containers of a Pod need a ConfigMap or a Secret of the Pod's namespace.
type Reference struct {
	Kind     string // ConfigMap or Secret
	Name     string
	Key      string // "" for the whole object
	Optional bool   // the containers can start even if the object or key is missing
	Mounted  bool   // used in a volume, rather than in an environment variable
	KeysOnly bool   // only some keys are needed, and each has its own Reference
	location referenceLocation
}

// referenceLocation is a path below a Pod's spec. It is formatted only on demand, because references are rarely
// printed.
type referenceLocation struct {
	list   string // containers, initContainers or volumes
	index  int
	source string // a nested list, such as env; "" for none
	number int
	field  string // the field that holds the reference
	item   int    // 1 + the index of an item of the reference; 0 for the reference itself
}

// ObjectKey identifies the object that a Pod in a namespace refers to, as kind/namespace/name.
func (r Reference) ObjectKey(namespace string) string { return r.Kind + "/" + namespace + "/" + r.Name }

// IsItem reports whether r refers to one key in a volume's items. The object itself has a separate Reference.
func (r Reference) IsItem() bool { return r.location.item > 0 }

// Field returns the path of the reference below the Pod's spec, and the name of the child field that identifies the
// object or key.
func (r Reference) Field() (path, name string) {
	p := r.location
	parts := []string{fmt.Sprintf("%s[%d]", p.list, p.index)}
	if p.source != "" {
		parts = append(parts, fmt.Sprintf("%s[%d]", p.source, p.number))
	}
	path = strings.Join(append(parts, p.field), ".")
	switch {
	case r.IsItem():
		return fmt.Sprintf("%s.items[%d]", path, p.item-1), "key"
	case p.field == "secret" && p.source == "":
		return path, "secretName"
	default:
		return path, "name"
	}
}

// References yields the ConfigMaps and Secrets that a Pod's containers refer to in env, envFrom and volumes.
func References(spec *corev1.PodSpec) iter.Seq[Reference] {
	return func(yield func(Reference) bool) {
		for r := range environmentReferences("initContainers", spec.InitContainers) {
			if !yield(r) {
				return
			}
		}
		for r := range environmentReferences("containers", spec.Containers) {
			if !yield(r) {
				return
			}
		}
		for r := range MountedReferences(spec) {
			if !yield(r) {
				return
			}
		}
	}
}

func environmentReferences(list string, containers []corev1.Container) iter.Seq[Reference] {
	return func(yield func(Reference) bool) {
		for i := range containers {
			for j := range containers[i].Env {
				r := envVarReference(&containers[i].Env[j])
				r.location.list, r.location.index, r.location.source, r.location.number = list, i, "env", j
				if r.Kind != "" && !yield(r) {
					return
				}
			}
			for j := range containers[i].EnvFrom {
				r := envFromReference(&containers[i].EnvFrom[j])
				r.location.list, r.location.index, r.location.source, r.location.number = list, i, "envFrom", j
				if r.Kind != "" && !yield(r) {
					return
				}
			}
		}
	}
}

// envVarReference returns the Reference of an environment variable, or the zero value if it has none.
func envVarReference(e *corev1.EnvVar) Reference {
	if e.ValueFrom == nil {
		return Reference{}
	}
	if ref := e.ValueFrom.ConfigMapKeyRef; ref != nil {
		return Reference{
			Kind:     "ConfigMap",
			Name:     ref.Name,
			Key:      ref.Key,
			Optional: ptr.Deref(ref.Optional, false),
			location: referenceLocation{field: "valueFrom.configMapKeyRef"},
		}
	}
	if ref := e.ValueFrom.SecretKeyRef; ref != nil {
		return Reference{
			Kind:     "Secret",
			Name:     ref.Name,
			Key:      ref.Key,
			Optional: ptr.Deref(ref.Optional, false),
			location: referenceLocation{field: "valueFrom.secretKeyRef"},
		}
	}
	return Reference{}
}

func envFromReference(e *corev1.EnvFromSource) Reference {
	if ref := e.ConfigMapRef; ref != nil {
		r := Reference{Kind: "ConfigMap", Name: ref.Name, Optional: ptr.Deref(ref.Optional, false)}
		r.location.field = "configMapRef"
		return r
	}
	if ref := e.SecretRef; ref != nil {
		r := Reference{Kind: "Secret", Name: ref.Name, Optional: ptr.Deref(ref.Optional, false)}
		r.location.field = "secretRef"
		return r
	}
	return Reference{}
}

// MountedReferences yields the ConfigMaps and Secrets that a Pod's mounted volumes refer to. A volume that names keys
// has a Reference for the object and one for each key.
func MountedReferences(spec *corev1.PodSpec) iter.Seq[Reference] {
	return func(yield func(Reference) bool) {
		for i, v := range object.MountedVolumes(spec) {
			for r := range volumeReferences(v) {
				r.Mounted = true
				r.location.list, r.location.index = "volumes", i
				if !yield(r) {
					return
				}
			}
		}
	}
}

func volumeReferences(v *corev1.Volume) iter.Seq[Reference] {
	return func(yield func(Reference) bool) {
		if ref := v.ConfigMap; ref != nil {
			r := Reference{Kind: "ConfigMap", Name: ref.Name, Optional: ptr.Deref(ref.Optional, false)}
			r.location.field = "configMap"
			if !yieldWithItems(r, ref.Items, yield) {
				return
			}
		}
		if ref := v.Secret; ref != nil {
			r := Reference{Kind: "Secret", Name: ref.SecretName, Optional: ptr.Deref(ref.Optional, false)}
			r.location.field = "secret"
			if !yieldWithItems(r, ref.Items, yield) {
				return
			}
		}
		if v.Projected == nil {
			return
		}
		for i, source := range v.Projected.Sources {
			r := Reference{location: referenceLocation{source: "projected.sources", number: i}}
			var items []corev1.KeyToPath
			switch {
			case source.ConfigMap != nil:
				r.Kind, r.Name, items = "ConfigMap", source.ConfigMap.Name, source.ConfigMap.Items
				r.Optional = ptr.Deref(source.ConfigMap.Optional, false)
				r.location.field = "configMap"
			case source.Secret != nil:
				r.Kind, r.Name, items = "Secret", source.Secret.Name, source.Secret.Items
				r.Optional = ptr.Deref(source.Secret.Optional, false)
				r.location.field = "secret"
			default:
				continue
			}
			if !yieldWithItems(r, items, yield) {
				return
			}
		}
	}
}

// yieldWithItems yields r, and then a Reference for each of its items. It returns false once yield has returned false.
func yieldWithItems(r Reference, items []corev1.KeyToPath, yield func(Reference) bool) bool {
	r.KeysOnly = len(items) > 0
	if !yield(r) {
		return false
	}
	r.KeysOnly = false
	for i, item := range items {
		r.Key = item.Key
		r.location.item = i + 1
		if !yield(r) {
			return false
		}
	}
	return true
}
