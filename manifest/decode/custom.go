package decode

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"sync/atomic"

	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/kube"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// A custom object and its definition may be in different files, and files are parsed and cached one by one. So an
// object of an unknown kind is first read as a candidate. CustomResolver resolves it once all definitions are known.

// candidate is what the decoder knows about an object that may turn out to be a custom resource.
type candidate struct {
	gvk                 schema.GroupVersionKind
	problemsIfUndefined []object.Problem // reported if no CustomResourceDefinition defines the kind
	problemsIfDefined   []object.Problem // reported if the kind is defined
	unparsed            Unparsed         // what the object may have been meant to declare, if the kind is undefined
	// last caches the result for the definition that the object was last checked against.
	last atomic.Pointer[schemaResult]
}

// decodeCustom reads v as a candidate and returns true. It returns false if v cannot be a custom resource.
func (d *Decoder) decodeCustom(v *yamltree.Value) bool {
	version, kind := yamltree.StringOf(v.Get("apiVersion")), yamltree.StringOf(v.Get("kind"))
	if !source.MayBeCustom(version, kind) {
		return false
	}
	undefined, defined := Decoder{file: d.file}, Decoder{}
	undefined.resolveKind(v)
	obj := &object.Custom{}
	obj.APIVersion, obj.Kind = version, kind
	if v.Get("status") != nil {
		v = v.WithoutKeys("status")
	}
	if source.IsToolKind(groupOf(version), kind) {
		v = defined.dropGeneration(v)
	}
	defined.decodeMetadata(obj, v)
	v = withDecimalModes(v)
	defined.checkNumbers(v)
	obj.Fields = v.WithoutKeys("apiVersion", "kind", "metadata").AppendJSON(nil)
	declared := v.AppendJSON(nil)
	defined.checkSize(object.KindOf(obj), v, len(declared))
	_, namespace, _ := v.Lookup("metadata.namespace")
	d.declarations = append(d.declarations, Declaration{
		Object:   obj,
		Declared: declared,
		MadeOf:   d.madeOf,
		Pos:      v.Position,
		File:     d.file,
		Facts:    Facts{Namespace: namespace},

		Encrypted: d.encryptedFields(v),
		Notes:     defined.notes,
		value:     keptValue(obj.GroupVersionKind(), v),
		candidate: &candidate{
			gvk:                 obj.GroupVersionKind(),
			problemsIfUndefined: undefined.Problems.List,
			problemsIfDefined:   defined.Problems.List,
			unparsed:            undefined.unparsed,
		},
	})
	return true
}

// dropGeneration returns v without metadata.generation, and adds a note if it had one.
func (d *Decoder) dropGeneration(v *yamltree.Value) *yamltree.Value {
	key, generation := v.Get("metadata").Find("generation")
	if generation == nil {
		return v
	}
	const text = "has no effect: the cluster sets it"
	d.notes = append(d.notes, Note{Pos: key.Position, Field: "metadata.generation", Message: text})
	return v.With("metadata", v.Get("metadata").WithoutKeys("generation"))
}

// decodeMetadata decodes the metadata of a custom object. The rules are the same as for built-in kinds.
func (d *Decoder) decodeMetadata(obj *object.Custom, v *yamltree.Value) {
	meta := v.Get("metadata")
	if meta == nil {
		return
	}
	kind := object.KindFor[*object.CustomObject]()
	only := &yamltree.Value{Type: yamltree.Object}
	only.Set("metadata", meta)
	rejected, ignored := kube.Review(kind, only.Raw().(map[string]any))
	decoded, invalidFields := d.decodeFields(kind, only, ignored)
	obj.ObjectMeta = decoded.(*object.CustomObject).ObjectMeta
	for _, err := range dropConsequentErrors(rejected, invalidFields) {
		d.reportFieldError(kind, v, err)
	}
}

// fileMode matches the octal numbers in which file modes are written, such as 0640.
var fileMode = regexp.MustCompile(`^0o?[0-7]{3,4}$`)

func isFileMode(v *yamltree.Value) bool {
	return v.Type == yamltree.Number && fileMode.MatchString(v.Text)
}

func hasFileMode(v *yamltree.Value) bool {
	return isFileMode(v) || slices.ContainsFunc(v.Items, hasFileMode)
}

// withDecimalModes returns v with its file modes as kubectl and Helm read them.
func withDecimalModes(v *yamltree.Value) *yamltree.Value {
	if !hasFileMode(v) {
		return v
	}
	return v.Map(func(v *yamltree.Value) {
		if isFileMode(v) {
			n, _ := strconv.ParseInt(v.Text, 0, 64) // the pattern admits only valid numbers
			v.Text = strconv.FormatInt(n, 10)
		}
	})
}

// checkNumbers reports the numbers that JSON cannot hold as they are written, such as 0x10 and .inf.
func (d *Decoder) checkNumbers(v *yamltree.Value) {
	if v.Type == yamltree.Number && json.Unmarshal([]byte(v.Text), new(float64)) != nil {
		d.Problems.Addf(object.CodeInvalidValue, v.Position,
			"is not a plain number: write it in decimal digits, or quote it if it is text")
	}
	for _, item := range v.Items {
		d.checkNumbers(item)
	}
}

// Stored returns an object as the store keeps it, with its kind and its declaration. The results differ from the
// Object's own fields only for custom objects. The stored declaration of a custom object includes the schema's
// defaults. Changing a default therefore changes the object, and a rollback needs no schema.
func (o *Object) Stored() (obj object.Object, kind object.Kind, declared []byte) {
	if o.stored == nil {
		return o.Object, o.Kind, o.Declared
	}
	return o.stored.object, object.KindOf(o.stored.object), o.stored.declared
}

// storedForm is a custom object as the store keeps it.
type storedForm struct {
	object   *object.CustomObject
	declared []byte
}

func storedFormOf(obj *object.Custom) *storedForm {
	wrapped := obj.Wrap()
	declared, err := json.Marshal(wrapped)
	if err != nil {
		panic(fmt.Sprintf("load: a custom object is not JSON: %v", err)) // its fields were decoded from JSON
	}
	return &storedForm{wrapped, declared}
}
