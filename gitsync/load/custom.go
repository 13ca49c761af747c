package load

import (
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
	"sync/atomic"

	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/object/kube"
)

// A custom object and its definition may be in different files, and files are parsed and cached one by one. So an
// object of an unknown kind is first read as a candidate. assemble resolves it once all definitions are known.

// candidate is what the reader knows about an object that a definition may turn into a custom one.
type candidate struct {
	gvk       schema.GroupVersionKind
	undefined problems // what to report if no definition has its kind
	defined   problems // what to report otherwise
	// last caches the result for the definition that the object was last checked against.
	last atomic.Pointer[resolved]
}

// mayBeCustom reports whether a definition could define the kind of an object.
func mayBeCustom(version, kind string) bool {
	group, _, ok := strings.Cut(version, "/")
	return ok && strings.Contains(group, ".") && !object.IsBuiltInGroup(group) &&
		apiVersion.MatchString(version) && kind != ""
}

// custom reads v as a candidate and returns true, unless its kind cannot be a custom one.
func (r *reader) custom(v *value) bool {
	version, kind := textOf(v.get("apiVersion")), textOf(v.get("kind"))
	if !mayBeCustom(version, kind) {
		return false
	}
	var undefined, defined reader
	undefined.kind(v)
	obj := &object.Custom{}
	obj.APIVersion, obj.Kind = version, kind
	if v.get("status") != nil {
		v = cloneOf(v)
		v.remove("status")
	}
	defined.metadata(obj, v)
	defined.numbers(v)
	obj.Fields = v.without(map[string]bool{"apiVersion": true, "kind": true, "metadata": true}, "").appendJSON(nil)
	declared := v.appendJSON(nil)
	defined.checkSize(object.KindOf(obj), v, len(declared))
	_, namespace, _ := v.place("metadata.namespace")
	r.found = append(r.found, declaration{
		Object:   obj,
		Declared: declared,
		MadeOf:   r.madeOf,
		at:       v.position,
		file:     r.file,
		facts:    facts{namespace: namespace},

		candidate: &candidate{gvk: obj.GroupVersionKind(), undefined: undefined.problems, defined: defined.problems},
	})
	return true
}

// metadata decodes the metadata of a custom object, which follows the same rules as that of other kinds.
func (r *reader) metadata(obj *object.Custom, v *value) {
	meta := v.get("metadata")
	if meta == nil {
		return
	}
	kind := object.KindFor[*object.CustomObject]()
	refused, idle := kube.Review(kind, map[string]any{"metadata": meta.raw()})
	var wrong []string
	d := decoder{kind: kind.Kind, idle: idle, path: []step{{name: "metadata"}}}
	d.report = func(at position, field, shown, message string) {
		wrong = append(wrong, field)
		r.problems.add(object.Problem{Line: at.line, Column: at.col, Field: shown, Message: message})
	}
	d.decode(meta, reflect.ValueOf(&obj.ObjectMeta).Elem())
	for _, err := range withoutFields(refused, wrong) {
		r.fieldProblem(kind, v, err)
	}
}

// numbers reports the numbers that JSON cannot hold as they are written, such as 0x10 and .inf.
func (r *reader) numbers(v *value) {
	if v.form == formNumber && json.Unmarshal([]byte(v.text), new(float64)) != nil {
		r.problems.at(v.position, "is not a plain number: write it in decimal digits, or quote it if it is text")
	}
	for _, item := range v.items {
		r.numbers(item)
	}
}

// schemaPart decodes the parts of a definition's schema that have their own UnmarshalJSON. It returns false for all
// other types. Unlike UnmarshalJSON, it reports unknown keywords.
func (d *decoder) schemaPart(v *value, dst reflect.Value) bool {
	if dst.Type().PkgPath() != reflect.TypeFor[object.Definition]().PkgPath() {
		return false
	}
	switch dst.Type().Name() {
	case "JSON":
		if text := v.appendJSON(nil); json.Valid(text) {
			dst.FieldByName("Raw").SetBytes(text)
		} else {
			d.wrong(v, "has a number that is not written in plain decimal digits")
		}
	case "JSONSchemaPropsOrBool":
		dst.FieldByName("Allows").SetBool(v.form != formBool || v.text == "true")
		if v.form != formBool {
			d.decode(v, dst.FieldByName("Schema"))
		}
	case "JSONSchemaPropsOrArray", "JSONSchemaPropsOrStringArray": // Kubernetes refuses the arrays
		d.decode(v, dst.FieldByName("Schema"))
	default:
		return false
	}
	return true
}

// Stored returns an object as the store keeps it, with its kind and its declaration. Only for custom objects does that
// differ from the Object's own fields. Their declaration includes the schema's defaults, so a changed default changes
// the objects, and a rollback needs no schema.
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
