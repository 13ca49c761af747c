package fielddiff

import (
	"reflect"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// Merge applies to live whatever changed between base and want: the previous and the current declaration, both with
// defaults. Base may be nil. Fields that the declarations do not set, or that did not change, keep their live value,
// such as an autoscaler's replicas or an allocated address. Name, status and the store's own metadata come from live.
// Merge modifies none of its arguments, but the result shares memory with them.
//
// It works like the three-way merge of `kubectl apply`, with two differences. First, defaults are merged too, so a
// default that depends on another field changes with that field, as imagePullPolicy does with the image tag. A cluster
// that is rebuilt from Git then gets the same objects as a cluster that applied every commit, so it can adopt the
// running Pods. Second, the merge key of a port includes its protocol.
func Merge(base, want, live object.Object) object.Object {
	out := reflect.New(reflect.TypeOf(live).Elem()).Elem()
	previous := reflect.Value{}
	if base != nil {
		previous = reflect.ValueOf(base).Elem()
	}
	current, wanted := reflect.ValueOf(live).Elem(), reflect.ValueOf(want).Elem()
	out.Set(current)
	for _, m := range jsonFields(out.Type()) {
		switch out.Type().Field(m.index).Name {
		case "TypeMeta", "ObjectMeta", "Status":
		default:
			value := merge(fieldOf(previous, m), wanted.Field(m.index), current.Field(m.index), m.mergeKey)
			out.Field(m.index).Set(value)
		}
	}
	merged := out.Addr().Interface().(object.Object)
	mergeMeta(base, want, merged)
	return merged
}

// mergeMeta merges labels and annotations. The repository sets no other metadata.
func mergeMeta(base, want, merged object.Object) {
	var labels, annotations map[string]string
	if base != nil {
		labels, annotations = base.GetLabels(), base.GetAnnotations()
	}
	merged.SetLabels(mergeStringMaps(labels, want.GetLabels(), merged.GetLabels()))
	merged.SetAnnotations(mergeStringMaps(annotations, want.GetAnnotations(), merged.GetAnnotations()))
}

func mergeStringMaps(base, want, live map[string]string) map[string]string {
	merged := merge(reflect.ValueOf(base), reflect.ValueOf(want), reflect.ValueOf(live), "")
	return merged.Interface().(map[string]string)
}

func fieldOf(v reflect.Value, m jsonField) reflect.Value {
	if !v.IsValid() {
		return v
	}
	return v.Field(m.index)
}

// merge is Merge for one value. Base is invalid if the value was not declared before.
func merge(base, want, live reflect.Value, key string) reflect.Value {
	switch {
	case semanticEqual(base, want):
		return live
	case isAbsent(live):
		return want
	case key != "":
		return mergeList(base, want, live, key)
	case isAbsent(want) && want.Kind() == reflect.Pointer:
		return want // a pointer is removed whole; maps and structs field by field
	case isAtomic(want.Type()):
		return want
	case want.Kind() == reflect.Pointer:
		return mergePointer(base, want, live)
	case want.Kind() == reflect.Map:
		return mergeMap(base, want, live)
	}
	return mergeStruct(base, want, live)
}

func mergePointer(base, want, live reflect.Value) reflect.Value {
	out := reflect.New(want.Type().Elem())
	out.Elem().Set(merge(elem(base), want.Elem(), live.Elem(), ""))
	return out
}

func mergeStruct(base, want, live reflect.Value) reflect.Value {
	out := reflect.New(live.Type()).Elem()
	for _, m := range jsonFields(out.Type()) {
		out.Field(m.index).Set(merge(fieldOf(base, m), want.Field(m.index), live.Field(m.index), m.mergeKey))
	}
	return out
}

func mergeMap(base, want, live reflect.Value) reflect.Value {
	out := reflect.MakeMap(live.Type())
	for _, k := range live.MapKeys() {
		dropped := mapEntry(base, k).IsValid() && !mapEntry(want, k).IsValid()
		if !dropped {
			out.SetMapIndex(k, live.MapIndex(k))
		}
	}
	for _, k := range want.MapKeys() {
		previous := mapEntry(base, k)
		wanted := want.MapIndex(k)
		if !previous.IsValid() || !semanticEqual(previous, wanted) { // an empty entry is declared, too
			out.SetMapIndex(k, wanted)
		}
	}
	return out
}

// mergeList merges lists whose elements have a key. Elements of want come first, in their declared order. Elements that
// exist only in live follow.
func mergeList(base, want, live reflect.Value, key string) reflect.Value {
	wanted, order, ok := indexByMergeKey(want, key)
	current, liveOrder, okLive := indexByMergeKey(live, key)
	previous, _, okBase := indexByMergeKey(base, key)
	if !ok || !okLive || !okBase {
		return want
	}
	out := reflect.MakeSlice(live.Type(), 0, len(order))
	for _, id := range order {
		element := wanted[id]
		if l, found := current[id]; found {
			element = merge(previous[id], element, l, "")
		}
		out = reflect.Append(out, element)
	}
	for _, id := range liveOrder {
		_, declared := wanted[id]
		_, dropped := previous[id]
		if !declared && !dropped {
			out = reflect.Append(out, current[id])
		}
	}
	return out
}
