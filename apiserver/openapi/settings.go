package openapi

import (
	"reflect"
	"slices"

	"github.com/mainstay-cluster/mainstay/apiserver/catalog"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/kube"
)

const clusterKind = "Cluster"

// describeSettings gives the fields of the Cluster's spec their descriptions from the reference. A type that occurs in
// several places gets none, since its fields mean something else in each.
func (s schemaSet) describeSettings() {
	paths := map[reflect.Type][][]string{}
	var walk func(t reflect.Type, path []string)
	walk = func(t reflect.Type, path []string) {
		t = itemType(t)
		if t.Kind() != reflect.Struct || scalarSchemas[t] != nil || docsOf(t) != nil {
			return
		}
		paths[t] = append(paths[t], path)
		for _, f := range catalog.JSONFields(t) {
			walk(f.Type, append(slices.Clip(path), f.Name))
		}
	}
	walk(reflect.TypeFor[object.ClusterSpec](), []string{"spec"})
	for t, places := range paths {
		for name, property := range s.defs[schemaName(t)].(jsonMap)["properties"].(jsonMap) {
			doc := kube.DocOf(clusterKind, append(places[0], name)...)
			if len(places) == 1 && doc.Description != "" {
				property.(jsonMap)["description"] = doc.Description
			}
		}
	}
}

// itemType returns what a pointer or a list holds.
func itemType(t reflect.Type) reflect.Type {
	for t.Kind() == reflect.Pointer || t.Kind() == reflect.Slice {
		t = t.Elem()
	}
	return t
}
