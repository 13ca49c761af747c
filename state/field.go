package state

import (
	"fmt"
	"reflect"

	apiequality "k8s.io/apimachinery/pkg/api/equality"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// structField is the position of a field, such as Status, in the struct of a kind. It is -1 if the kind has no such
// field. Looking a field up by name for every write would be slow.
type structField int

func fieldNamed(typ reflect.Type, name string) structField {
	f, ok := typ.FieldByName(name)
	if !ok {
		return -1
	}
	if len(f.Index) > 1 {
		panic(fmt.Sprintf("state: the field %s of %s is in an embedded struct", name, typ))
	}
	return structField(f.Index[0])
}

func (f structField) exists() bool { return f >= 0 }

func (f structField) in(o object.Object) reflect.Value {
	return reflect.ValueOf(o).Elem().Field(int(f))
}

// pointer returns a pointer to the field of o.
func (f structField) pointer(o object.Object) any { return f.in(o).Addr().Interface() }

func (f structField) equal(a, b object.Object) bool {
	return apiequality.Semantic.DeepEqual(f.pointer(a), f.pointer(b))
}

// copy copies the field from src to dst, which must be of the same type.
func (f structField) copy(dst, src object.Object) { f.in(dst).Set(f.in(src)) }

// copyOthers is like copy for all other fields.
func (f structField) copyOthers(dst, src object.Object) {
	for other := range structField(reflect.TypeOf(dst).Elem().NumField()) {
		if other != f {
			other.copy(dst, src)
		}
	}
}

// clear sets the field of o to zero, if o has it.
func (f structField) clear(o object.Object) {
	if f.exists() {
		f.in(o).SetZero()
	}
}
