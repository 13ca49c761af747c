package decode

import (
	"cmp"
	"encoding/base64"
	"maps"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/encrypted"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// keptValue returns v if sources may look the object up, and otherwise nil.
func keptValue(gvk schema.GroupVersionKind, v *yamltree.Value) *yamltree.Value {
	switch gvk.GroupKind().String() {
	case "ConfigMap", "Secret", "ExternalSecret.external-secrets.io":
		return v
	case "Deployment.apps": // the flags of Flux's controllers limit its tenants
		name := yamltree.StringOf(v.Get("metadata").Get("name"))
		if name == "kustomize-controller" || name == "helm-controller" {
			return v
		}
	}
	if source.IsToolKind(gvk.Group, gvk.Kind) {
		return v
	}
	return nil
}

// Value returns the object's document if sources may look the object up, and otherwise nil.
func (d *Declaration) Value() *yamltree.Value { return d.value }

// SourceID returns the ID by which sources know an object. It is also valid for a candidate.
func (d *Declaration) SourceID() source.ID {
	gvk := d.Object.GetObjectKind().GroupVersionKind()
	namespace := cmp.Or(d.Object.GetNamespace(), corev1.NamespaceDefault)
	return source.ID{Group: gvk.Group, Kind: gvk.Kind, Namespace: namespace, Name: d.Object.GetName()}
}

// SourceObject returns the object as sources see it. It must have a Value, or Declared.
func (d Located) SourceObject() *source.Object {
	o := &source.Object{ID: d.SourceID(), Owner: d.Application, Encrypted: d.Encrypted}
	d.Application = nil // cached units keep Locate, and must not keep a whole load
	o.Value, o.MadeOf = d.value, d.MadeOf
	if o.Value == nil {
		o.Value = d.declaredValue()
	}
	if o.MadeOf == nil {
		o.MadeOf = []string{d.Path}
	}
	o.Locate = d.Locate
	if d.undecrypted != nil {
		o.Placeholders = d.undecrypted.placeholders
	}
	if o.Group == "" && d.value != nil {
		addData(o)
	}
	return o
}

// addData sets the Data of a ConfigMap or a Secret.
func addData(o *source.Object) {
	o.Data = map[string]string{}
	standIns := encrypted.Placeholders{}
	for _, section := range []string{"data", "binaryData"} {
		entries := o.Value.Get(section)
		if entries == nil || entries.Type != yamltree.Object {
			continue
		}
		for i, key := range entries.Keys {
			item := entries.Items[i]
			text := item.Text
			if o.Kind == "Secret" || section == "binaryData" {
				decoded, _ := base64.StdEncoding.DecodeString(text) // the decoder has reported an error
				text = string(decoded)
			}
			if item.Encrypted != nil && !encrypted.HasPlaceholder(text) {
				text = encrypted.PlaceholderFor(*item.Encrypted)
				standIns[text] = encrypted.Shape{Type: yamltree.String, Size: len(text)}
			}
			o.Data[key.Name] = text
		}
	}
	if len(standIns) > 0 {
		maps.Copy(standIns, o.Placeholders)
		o.Placeholders = standIns
	}
}

// withNamespace returns v with a namespace, unless it has one or its kind is known to have none. A custom kind may be
// either: its namespace is dropped once its definition is known.
func withNamespace(v *yamltree.Value, namespace string) *yamltree.Value {
	meta := v.Get("metadata")
	if namespace == "" || meta == nil || meta.Type != yamltree.Object {
		return v
	}
	if declared := meta.Get("namespace"); declared != nil && declared.Type != yamltree.Null && declared.Text != "" {
		return v
	}
	if kind, known := object.ByGVK(source.KindOf(v)); known && !kind.Namespaced {
		return v
	}
	return v.With("metadata", meta.With("namespace", yamltree.NewString(namespace, meta.Position)))
}
