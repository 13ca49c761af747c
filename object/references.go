package object

import (
	"fmt"
	"iter"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"
)

// Reference says that the containers of a Pod need a ConfigMap or a Secret of the Pod's namespace.
type Reference struct {
	Kind     string // ConfigMap or Secret
	Name     string
	Key      string // "" for the whole object
	Optional bool   // the containers also start without it
	Mounted  bool   // used in a volume, rather than in an environment variable
	Partly   bool   // only some keys are needed, and each has its own Reference
	place    place
}

// place is a path below a Pod's spec. It is formatted only on demand, because references are rarely printed.
type place struct {
	list   string // containers, initContainers or volumes
	index  int
	source string // a nested list, such as env; "" for none
	number int
	field  string // the field that holds the reference
	item   int    // 1 + the index of an item of the reference; 0 for the reference itself
}

// In identifies the object that a Pod in a namespace refers to, as kind/namespace/name.
func (r Reference) In(namespace string) string { return r.Kind + "/" + namespace + "/" + r.Name }

// Item reports whether r refers to one key in a volume's items. The object itself has a separate Reference.
func (r Reference) Item() bool { return r.place.item > 0 }

// Field returns the path of the reference below the Pod's spec, and the name of its field that names the object or key.
func (r Reference) Field() (path, name string) {
	p := r.place
	at := []string{fmt.Sprintf("%s[%d]", p.list, p.index)}
	if p.source != "" {
		at = append(at, fmt.Sprintf("%s[%d]", p.source, p.number))
	}
	path = strings.Join(append(at, p.field), ".")
	switch {
	case r.Item():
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
				r := variableReference(&containers[i].Env[j])
				r.place.list, r.place.index, r.place.source, r.place.number = list, i, "env", j
				if r.Kind != "" && !yield(r) {
					return
				}
			}
			for j := range containers[i].EnvFrom {
				r := environmentReference(&containers[i].EnvFrom[j])
				r.place.list, r.place.index, r.place.source, r.place.number = list, i, "envFrom", j
				if r.Kind != "" && !yield(r) {
					return
				}
			}
		}
	}
}

// variableReference returns the Reference of an environment variable, or the zero value if it has none.
func variableReference(e *corev1.EnvVar) Reference {
	if e.ValueFrom == nil {
		return Reference{}
	}
	if ref := e.ValueFrom.ConfigMapKeyRef; ref != nil {
		return Reference{
			Kind:     "ConfigMap",
			Name:     ref.Name,
			Key:      ref.Key,
			Optional: ptr.Deref(ref.Optional, false),
			place:    place{field: "valueFrom.configMapKeyRef"},
		}
	}
	if ref := e.ValueFrom.SecretKeyRef; ref != nil {
		return Reference{
			Kind:     "Secret",
			Name:     ref.Name,
			Key:      ref.Key,
			Optional: ptr.Deref(ref.Optional, false),
			place:    place{field: "valueFrom.secretKeyRef"},
		}
	}
	return Reference{}
}

func environmentReference(e *corev1.EnvFromSource) Reference {
	if ref := e.ConfigMapRef; ref != nil {
		r := Reference{Kind: "ConfigMap", Name: ref.Name, Optional: ptr.Deref(ref.Optional, false)}
		r.place.field = "configMapRef"
		return r
	}
	if ref := e.SecretRef; ref != nil {
		r := Reference{Kind: "Secret", Name: ref.Name, Optional: ptr.Deref(ref.Optional, false)}
		r.place.field = "secretRef"
		return r
	}
	return Reference{}
}

// MountedReferences yields what the mounted volumes of a Pod refer to. A volume that names keys has a Reference for
// the object and one for each key.
func MountedReferences(spec *corev1.PodSpec) iter.Seq[Reference] {
	return func(yield func(Reference) bool) {
		for i, v := range MountedVolumes(spec) {
			for r := range volumeReferences(v) {
				r.Mounted = true
				r.place.list, r.place.index = "volumes", i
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
			r.place.field = "configMap"
			if !withItems(r, ref.Items, yield) {
				return
			}
		}
		if ref := v.Secret; ref != nil {
			r := Reference{Kind: "Secret", Name: ref.SecretName, Optional: ptr.Deref(ref.Optional, false)}
			r.place.field = "secret"
			if !withItems(r, ref.Items, yield) {
				return
			}
		}
		if v.Projected == nil {
			return
		}
		for i, source := range v.Projected.Sources {
			r := Reference{place: place{source: "projected.sources", number: i}}
			var items []corev1.KeyToPath
			switch {
			case source.ConfigMap != nil:
				r.Kind, r.Name, items = "ConfigMap", source.ConfigMap.Name, source.ConfigMap.Items
				r.Optional = ptr.Deref(source.ConfigMap.Optional, false)
				r.place.field = "configMap"
			case source.Secret != nil:
				r.Kind, r.Name, items = "Secret", source.Secret.Name, source.Secret.Items
				r.Optional = ptr.Deref(source.Secret.Optional, false)
				r.place.field = "secret"
			default:
				continue
			}
			if !withItems(r, items, yield) {
				return
			}
		}
	}
}

// withItems yields r, and then a Reference for each of its items. It returns false once yield has returned false.
func withItems(r Reference, items []corev1.KeyToPath, yield func(Reference) bool) bool {
	r.Partly = len(items) > 0
	if !yield(r) {
		return false
	}
	r.Partly = false
	for i, item := range items {
		r.Key = item.Key
		r.place.item = i + 1
		if !yield(r) {
			return false
		}
	}
	return true
}
