package source

import "path"

// Query is what a chart passes to its function lookup. Without a Name, it asks for a list.
type Query struct{ APIVersion, Kind, Namespace, Name string }

// String describes the query, as in "Secret shop/db".
func (q Query) String() string {
	if q.Name == "" && q.Namespace != "" {
		return q.Kind + " in namespace " + q.Namespace
	}
	if q.Name == "" {
		return q.Kind
	}
	return q.Kind + " " + path.Join(q.Namespace, q.Name)
}

// Lookup is a Query of a release.
type Lookup struct {
	Query
	IsOwn bool // the release renders the object itself
}

// Found holds the objects that match a Query. There is at least one.
type Found struct {
	Query
	Objects []*Object
}
