package object

import (
	"encoding/json"
	"fmt"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	utiljson "k8s.io/apimachinery/pkg/util/json"
)

// Custom is an object of a kind that a CustomResourceDefinition defines, as users and clients see it. In the store, it
// is a CustomObject.
// +k8s:deepcopy-gen=false
type Custom struct {
	metav1.TypeMeta
	metav1.ObjectMeta
	// Fields is a JSON object with everything except apiVersion, kind and metadata. It may be nil.
	Fields json.RawMessage
	// Resource is the plural name of the object's kind. It is not part of the object's JSON.
	Resource string
}

// MarshalJSON implements json.Marshaler.
func (c *Custom) MarshalJSON() ([]byte, error) {
	head, err := json.Marshal(metav1.PartialObjectMetadata{TypeMeta: c.TypeMeta, ObjectMeta: c.ObjectMeta})
	if err != nil || len(c.Fields) <= len("{}") {
		return head, err
	}
	head[len(head)-1] = ','
	return append(head, c.Fields[1:]...), nil
}

// UnmarshalJSON implements json.Unmarshaler.
func (c *Custom) UnmarshalJSON(text []byte) (err error) {
	var head metav1.PartialObjectMetadata
	var fields map[string]json.RawMessage
	if err := utiljson.Unmarshal(text, &head); err != nil { // unlike json, it does not ignore case
		return err
	}
	if err := json.Unmarshal(text, &fields); err != nil || fields == nil {
		return err
	}
	for _, name := range []string{"apiVersion", "kind", "metadata"} {
		delete(fields, name)
	}
	c.TypeMeta, c.ObjectMeta = head.TypeMeta, head.ObjectMeta
	c.Fields, err = json.Marshal(fields)
	return err
}

// DeepCopyObject implements runtime.Object.
func (c *Custom) DeepCopyObject() runtime.Object {
	out := *c
	c.ObjectMeta.DeepCopyInto(&out.ObjectMeta)
	out.Fields = slices.Clone(c.Fields)
	return &out
}

// Content returns the whole object as maps and lists, which the caller may modify. Whole numbers are int64.
func (c *Custom) Content() (content map[string]any) {
	text, err := c.MarshalJSON()
	if err == nil {
		err = utiljson.Unmarshal(text, &content)
	}
	if err != nil {
		panic(fmt.Sprintf("object: %s %s is not JSON: %v", c.Kind, c.Name, err)) // encoding/json has written Fields
	}
	return content
}

// kind returns as much of the object's kind as can be known without its definition.
func (c *Custom) kind() Kind {
	return Kind{
		GroupVersionKind: c.GroupVersionKind(),
		Resource:         c.Resource,
		Namespaced:       c.Namespace != "",
		Declarable:       true,
		New:              func() Object { return &Custom{Resource: c.Resource} },
		Custom:           true,
	}
}

// CustomObject is the stored form of a Custom. The store's kinds are fixed, so the objects of all custom kinds are
// stored as CustomObjects. The name comes from Kind.StoredName; the rest of the metadata is the Custom's own.
// +k8s:deepcopy-gen=false
type CustomObject struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata"`

	Spec CustomObjectSpec `json:"spec"`
}

// CustomObjectSpec holds a Custom without its metadata.
// +k8s:deepcopy-gen=false
type CustomObjectSpec struct {
	APIVersion string          `json:"apiVersion"` // as written in the manifest
	Kind       string          `json:"kind"`
	Fields     json.RawMessage `json:"fields,omitempty"` // Custom.Fields, with the schema's defaults applied
}

// DeepCopyObject implements runtime.Object.
func (o *CustomObject) DeepCopyObject() runtime.Object {
	out := *o
	o.ObjectMeta.DeepCopyInto(&out.ObjectMeta)
	out.Spec.Fields = slices.Clone(o.Spec.Fields)
	return &out
}

// Wrap returns the stored form of c. The result shares memory with c.
func (c *Custom) Wrap() *CustomObject {
	stored := &CustomObject{
		ObjectMeta: c.ObjectMeta,
		Spec:       CustomObjectSpec{APIVersion: c.APIVersion, Kind: c.Kind, Fields: c.Fields},
	}
	stored.SetGroupVersionKind(KindOf(stored).GroupVersionKind)
	stored.Name = c.kind().StoredName(c.Name)
	return stored
}

// Unwrap is the inverse of Wrap.
func (o *CustomObject) Unwrap() *Custom {
	c := &Custom{
		TypeMeta:   metav1.TypeMeta{APIVersion: o.Spec.APIVersion, Kind: o.Spec.Kind},
		ObjectMeta: o.ObjectMeta,
		Fields:     o.Spec.Fields,
	}
	c.Resource, c.Name = splitStoredName(o.Name)
	return c
}
