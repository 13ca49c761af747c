package yamltree

import "slices"

// CloneOf returns a shallow copy of an object, so that its keys can be changed. Aliases may share the original.
func CloneOf(v *Value) *Value {
	c := *v
	c.Keys = slices.Clone(v.Keys)
	c.Items = slices.Clone(v.Items)
	return &c
}

// Remove deletes a key, if it exists.
func (v *Value) Remove(name string) {
	if i := slices.IndexFunc(v.Keys, func(k Key) bool { return k.Name == name }); i >= 0 {
		v.Keys = slices.Delete(v.Keys, i, i+1)
		v.Items = slices.Delete(v.Items, i, i+1)
	}
}

// With is like Set, but changes a shallow copy.
func (v *Value) With(name string, item *Value) *Value {
	v = CloneOf(v)
	v.Set(name, item)
	return v
}

// WithoutKeys returns a shallow copy of an object that lacks these keys.
func (v *Value) WithoutKeys(names ...string) *Value {
	v = CloneOf(v)
	for _, name := range names {
		v.Remove(name)
	}
	return v
}

// WithMetadata returns a copy of a document with an entry in a map of its metadata, such as labels. It returns v if the
// metadata or the map has the wrong type.
func (v *Value) WithMetadata(field, key, text string) *Value {
	meta := v.Get("metadata")
	if meta == nil || meta.Type != Object {
		return v
	}
	entries := meta.Get(field)
	if entries == nil || entries.Type == Null {
		entries = &Value{Type: Object, Position: meta.Position}
	}
	if entries.Type != Object {
		return v
	}
	return v.With("metadata", meta.With(field, entries.With(key, NewString(text, entries.Position))))
}

// Map returns a deep copy of v. It calls change for each value of the copy, before the items of that value are copied.
func (v *Value) Map(change func(*Value)) *Value {
	v = CloneOf(v)
	change(v)
	for i, item := range v.Items {
		v.Items[i] = item.Map(change)
	}
	return v
}

// VisitPositions calls visit for each value and key, in the order of the text.
func (v *Value) VisitPositions(visit func(*Position)) {
	visit(&v.Position)
	for i, item := range v.Items {
		if v.Type == Object {
			visit(&v.Keys[i].Position)
		}
		item.VisitPositions(visit)
	}
}

// MoveTo gives v and everything in it the same position.
func (v *Value) MoveTo(to Position) { v.VisitPositions(func(pos *Position) { *pos = to }) }
