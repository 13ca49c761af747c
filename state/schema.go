package state

import (
	"fmt"
	"reflect"
	"strings"

	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// Version counts the changes of the store: each object that an entry creates, changes or deletes increments it by one.
// The version of an object's last change is its resourceVersion. Versions have no gaps and no duplicates, so a watch
// that resumes after any version misses nothing.
type Version uint64

// Key identifies an object within its kind. Namespace is "" for cluster-scoped kinds.
type Key struct{ Namespace, Name string }

// KeyOf returns the key of an object.
func KeyOf(o object.Object) Key { return Key{o.GetNamespace(), o.GetName()} }

func (k Key) String() string {
	if k.Namespace == "" {
		return k.Name
	}
	return k.Namespace + "/" + k.Name
}

// Compare orders keys by namespace, then by name.
func (k Key) Compare(other Key) int {
	if c := strings.Compare(k.Namespace, other.Namespace); c != 0 {
		return c
	}
	return strings.Compare(k.Name, other.Name)
}

// Schema lists the kinds that a store holds and their indexes. It must be complete before it is passed to New and must
// not change afterwards.
type Schema struct {
	specs  []*tableSpec
	byType map[reflect.Type]int
	byGVK  map[schema.GroupVersionKind]int
	byName map[string]int // by kindName
	levels Levels
}

type tableSpec struct {
	kind         object.Kind
	name         string // see kindName
	indexes      []indexSpec
	spec, status structField
}

type indexSpec struct {
	name string
	keys func(object.Object) []string
}

// Register adds a kind to the schema.
func Register(s *Schema, k object.Kind) {
	typ := reflect.TypeOf(k.New())
	if _, ok := s.byType[typ]; ok {
		panic(fmt.Sprintf("state: %s is registered twice", k.Kind))
	}
	if s.byType == nil {
		s.byType = map[reflect.Type]int{}
		s.byGVK = map[schema.GroupVersionKind]int{}
		s.byName = map[string]int{}
	}
	spec := &tableSpec{
		kind:   k,
		name:   kindName(k.GroupVersionKind),
		spec:   fieldNamed(typ.Elem(), "Spec"),
		status: fieldNamed(typ.Elem(), "Status"),
	}
	s.byType[typ] = len(s.specs)
	s.byGVK[k.GroupVersionKind] = len(s.specs)
	s.byName[spec.name] = len(s.specs)
	s.specs = append(s.specs, spec)
}

// Index finds objects of type T by values that are computed from them. Define one with NewIndex and add it to a schema
// with AddIndex; the zero value is not usable.
type Index[T object.Object] struct {
	name string
	keys func(T) []string
}

// NewIndex defines an index. The name must be unique among the indexes of T. keys must be pure; it returns the values
// by which the index finds o. A value that is repeated counts once.
func NewIndex[T object.Object](name string, keys func(o T) []string) Index[T] {
	return Index[T]{name: name, keys: keys}
}

// AddIndex adds ix to every store of the schema. Register the kind of T first.
func AddIndex[T object.Object](s *Schema, ix Index[T]) {
	spec := s.specs[tableOf[T](s)]
	spec.indexes = append(spec.indexes, indexSpec{ix.name, func(o object.Object) []string { return ix.keys(o.(T)) }})
}

func tableOf[T object.Object](s *Schema) int { return s.tableOfType(reflect.TypeFor[T]()) }

func (s *Schema) tableOfObject(o object.Object) int { return s.tableOfType(reflect.TypeOf(o)) }

func (s *Schema) tableOfType(typ reflect.Type) int {
	i, ok := s.byType[typ]
	if !ok {
		panic(fmt.Sprintf("state: %s is not in the schema", typ))
	}
	return i
}

func (s *Schema) tableOfKind(k object.Kind) int {
	i, ok := s.byGVK[k.GroupVersionKind]
	if !ok {
		panic(fmt.Sprintf("state: %s is not in the schema", k.GroupVersionKind))
	}
	return i
}
