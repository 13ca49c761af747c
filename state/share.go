package state

import (
	"bytes"
	"cmp"
	"maps"
	"reflect"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// siblings are up to two stored values that a new value probably resembles. A zero Value means that there is none.
type siblings [2]reflect.Value

// siblingSet is the set of siblings that equal a value. Bit i stands for siblings[i].
type siblingSet uint8

// share saves memory by deduplication. Wherever a part of fresh equals the same part of a known object, share makes
// fresh point to the known object's copy. This pays off because a new version of an object differs little from the
// previous one, and objects with adjacent names often have the same owner and nearly the same content. It is safe
// because stored objects never change. fresh must not be stored yet. Its value does not change. There may be at most
// two known objects.
func share(fresh any, known ...any) {
	var sibs siblings
	for i, stored := range known {
		sibs[i] = reflect.ValueOf(stored).Elem()
	}
	unify(reflect.ValueOf(fresh).Elem(), sibs)
}

// share lets the object of an operation share memory with the stored objects that it probably resembles. earlier has
// the changes that the same entry has made to the table.
func (t *table) share(v verb, fresh, before object.Object, earlier []change) {
	if v == verbUpdate {
		share(fresh, before)
		return
	}
	switch status, neighbour := t.spec.status, t.neighbour(cmp.Or(before, fresh), earlier); {
	case v == verbSetStatus && neighbour != nil:
		share(status.pointer(fresh), status.pointer(before), status.pointer(neighbour))
	case v == verbSetStatus:
		share(status.pointer(fresh), status.pointer(before))
	case neighbour != nil:
		share(fresh, neighbour)
	}
}

// neighbour returns another object that probably resembles o, or nil. It prefers one of the same template that was
// written just before: Pods that are reported together have the same node, and often the same times in their status.
func (t *table) neighbour(o object.Object, earlier []change) object.Object {
	if len(earlier) > 0 && o.GetGenerateName() != "" {
		last := earlier[len(earlier)-1].new
		if last != nil && last != o && last.GetGenerateName() == o.GetGenerateName() {
			return last
		}
	}
	return t.previous(KeyOf(o))
}

// previous returns the object before k in the order of keys, or nil.
func (t *table) previous(k Key) (found object.Object) {
	rowsOf(t).DescendLessOrEqual(row{key: k}, func(r row) bool {
		if r.key != k {
			found = r.obj
		}
		return found == nil
	})
	return found
}

// unify replaces the parts of v by equal parts of its siblings. It returns the siblings that equal v as a whole. It
// runs for every write, so it creates no closures and no garbage.
func unify(v reflect.Value, sibs siblings) siblingSet {
	switch v.Kind() {
	case reflect.Struct:
		if v.NumField() == 0 || v.Field(0).CanSet() {
			return unifyStruct(v, sibs)
		} // else a type such as time.Time or resource.Quantity, whose fields cannot be set from here
	case reflect.Pointer:
		return unifyPointer(v, sibs)
	case reflect.Slice:
		return unifySlice(v, sibs)
	}
	var same siblingSet
	for i, o := range sibs {
		if o.IsValid() && equal(v, o) {
			same |= 1 << i
		}
	}
	if v.Kind() == reflect.String || v.Kind() == reflect.Map {
		shareFirst(v, sibs, same)
	}
	return same
}

// equal compares values that are shared as a whole or not at all.
func equal(v, o reflect.Value) bool {
	switch v.Kind() {
	case reflect.String:
		return v.String() == o.String()
	case reflect.Map:
		return equalMaps(v, o)
	case reflect.Interface:
		return v.IsNil() && o.IsNil()
	}
	switch {
	case v.CanInt():
		return v.Int() == o.Int()
	case v.Kind() == reflect.Bool:
		return v.Bool() == o.Bool()
	}
	return v.Type().Comparable() && v.Equal(o)
}

func equalMaps(v, o reflect.Value) bool {
	if v.Len() != o.Len() || v.IsNil() != o.IsNil() {
		return false
	}
	if texts, ok := v.Interface().(map[string]string); ok {
		return maps.Equal(texts, o.Interface().(map[string]string))
	}
	return v.Len() == 0 || reflect.DeepEqual(v.Interface(), o.Interface())
}

func unifyStruct(v reflect.Value, sibs siblings) siblingSet {
	same := sibs.present()
	for f := range v.NumField() {
		parts := sibs
		for i, o := range sibs {
			if o.IsValid() {
				parts[i] = o.Field(f)
			}
		}
		same &= unify(v.Field(f), parts)
	}
	return same
}

func unifyPointer(v reflect.Value, sibs siblings) siblingSet {
	var same siblingSet
	targets := sibs
	for i, o := range sibs {
		if !o.IsValid() {
			continue
		}
		if v.IsNil() && o.IsNil() {
			same |= 1 << i
		}
		targets[i] = o.Elem() // the zero Value for nil
	}
	if v.IsNil() {
		return same
	}
	same = unify(v.Elem(), targets)
	shareFirst(v, sibs, same)
	return same
}

// unifySlice also drops spare capacity that decoding left behind, because stored slices never grow.
func unifySlice(v reflect.Value, sibs siblings) siblingSet {
	var same siblingSet
	for i, o := range sibs {
		if o.IsValid() && o.Len() == v.Len() && o.IsNil() == v.IsNil() && equalBytes(v, o) {
			same |= 1 << i
		}
	}
	if v.Type().Elem().Kind() != reflect.Uint8 {
		same &= unifyElements(v, sibs)
	}
	shareFirst(v, sibs, same)
	if same == 0 && v.Cap() > v.Len() {
		exact := reflect.MakeSlice(v.Type(), v.Len(), v.Len())
		reflect.Copy(exact, v)
		v.Set(exact)
	}
	return same
}

// equalBytes compares byte slices. For slices of any other type it returns true: unifyElements compares those.
func equalBytes(v, o reflect.Value) bool {
	return v.Type().Elem().Kind() != reflect.Uint8 || bytes.Equal(v.Bytes(), o.Bytes())
}

func unifyElements(v reflect.Value, sibs siblings) siblingSet {
	same := sibs.present()
	for n := range v.Len() {
		var elements siblings
		for i, o := range sibs {
			if o.IsValid() && n < o.Len() {
				elements[i] = o.Index(n)
			}
		}
		same &= unify(v.Index(n), elements)
	}
	return same
}

// present returns the siblings that exist.
func (sibs siblings) present() (all siblingSet) {
	for i, o := range sibs {
		if o.IsValid() {
			all |= 1 << i
		}
	}
	return all
}

// shareFirst replaces v by the first sibling in same.
func shareFirst(v reflect.Value, sibs siblings, same siblingSet) {
	for i, o := range sibs {
		if same&(1<<i) != 0 && v.CanSet() {
			v.Set(o)
			return
		}
	}
}
