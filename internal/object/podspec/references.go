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
		w := newReferenceWalker(yield)
		w.walkEnvironment("initContainers", spec.InitContainers)
		w.walkEnvironment("containers", spec.Containers)
		w.walkVolumes(spec)
	}
}

// MountedReferences yields the ConfigMaps and Secrets that a Pod's mounted volumes refer to. A volume that names keys
// has a Reference for the object and one for each key.
func MountedReferences(spec *corev1.PodSpec) iter.Seq[Reference] {
	return func(yield func(Reference) bool) {
		w := newReferenceWalker(yield)
		w.walkVolumes(spec)
	}
}

// referenceWalker receives the references of a spec. As a field of a struct, it would escape to the heap.
type referenceWalker func(Reference)

func newReferenceWalker(yield func(Reference) bool) referenceWalker {
	wantsMore := true
	return func(r Reference) { wantsMore = wantsMore && yield(r) }
}

func (w referenceWalker) walkEnvironment(list string, containers []corev1.Container) {
	for i := range containers {
		at := referenceLocation{list: list, index: i, source: "env"}
		for j, e := range containers[i].Env {
			at.number = j
			if e.ValueFrom != nil {
				w.walkVariable(at, e.ValueFrom)
			}
		}
		at.source = "envFrom"
		for j, e := range containers[i].EnvFrom {
			at.number = j
			if ref := e.ConfigMapRef; ref != nil {
				w.visit(at, "configMapRef", Reference{Kind: "ConfigMap", Name: ref.Name}, ref.Optional, nil)
			} else if ref := e.SecretRef; ref != nil {
				w.visit(at, "secretRef", Reference{Kind: "Secret", Name: ref.Name}, ref.Optional, nil)
			}
		}
	}
}

func (w referenceWalker) walkVariable(at referenceLocation, from *corev1.EnvVarSource) {
	if ref := from.ConfigMapKeyRef; ref != nil {
		r := Reference{Kind: "ConfigMap", Name: ref.Name, Key: ref.Key}
		w.visit(at, "valueFrom.configMapKeyRef", r, ref.Optional, nil)
	} else if ref := from.SecretKeyRef; ref != nil {
		r := Reference{Kind: "Secret", Name: ref.Name, Key: ref.Key}
		w.visit(at, "valueFrom.secretKeyRef", r, ref.Optional, nil)
	}
}

func (w referenceWalker) walkVolumes(spec *corev1.PodSpec) {
	for i, v := range object.MountedVolumes(spec) {
		at := referenceLocation{list: "volumes", index: i}
		if ref := v.ConfigMap; ref != nil {
			w.visit(at, "configMap", Reference{Kind: "ConfigMap", Name: ref.Name}, ref.Optional, ref.Items)
		}
		if ref := v.Secret; ref != nil {
			w.visit(at, "secret", Reference{Kind: "Secret", Name: ref.SecretName}, ref.Optional, ref.Items)
		}
		if v.Projected == nil {
			continue
		}
		for j, source := range v.Projected.Sources {
			at.source, at.number = "projected.sources", j
			if ref := source.ConfigMap; ref != nil {
				w.visit(at, "configMap", Reference{Kind: "ConfigMap", Name: ref.Name}, ref.Optional, ref.Items)
			} else if ref := source.Secret; ref != nil {
				w.visit(at, "secret", Reference{Kind: "Secret", Name: ref.Name}, ref.Optional, ref.Items)
			}
		}
	}
}

// visit yields the reference in a field at a location, and then a Reference for each of its keys.
func (w referenceWalker) visit(
	at referenceLocation, field string, r Reference, optional *bool, keys []corev1.KeyToPath,
) {
	r.location = at
	r.location.field = field
	r.Optional = ptr.Deref(optional, false)
	r.Mounted = at.list == "volumes"
	r.KeysOnly = len(keys) > 0
	w(r)
	r.KeysOnly = false
	for i, item := range keys {
		r.Key = item.Key
		r.location.item = i + 1
		w(r)
	}
}
