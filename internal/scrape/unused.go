package scrape

import (
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
)

// UnusedFields returns the fields of a monitor that have no effect, because Prometheus accepts them only for a whole
// job. fields is a JSON object with its spec.
func UnusedFields(kind string, fields []byte) (all []string) {
	var object struct{ Spec map[string]any }
	if json.Unmarshal(fields, &object) != nil {
		return nil // Parse reports it
	}
	all = unusedIn(reflect.TypeFor[spec](), "spec.", object.Spec)
	endpoints, _ := object.Spec[endpointsField(kind)].([]any)
	for i, item := range endpoints {
		e, _ := item.(map[string]any)
		prefix := fmt.Sprintf("spec.%s[%d].", endpointsField(kind), i)
		all = append(all, unusedIn(reflect.TypeFor[endpoint](), prefix, e)...)
		params, _ := e["params"].(map[string]any)
		for _, name := range slices.Sorted(maps.Keys(params)) {
			if values, _ := params[name].([]any); len(values) > 1 { // a label has only one value
				all = append(all, prefix+"params["+name+"][1]")
			}
		}
	}
	return all
}

// onByDefault lists the unused fields that Prometheus sets to true itself.
var onByDefault = []string{"honorTimestamps", "followRedirects", "enableHttp2"}

// unusedIn returns the fields of an object that a struct lacks, unless they have their default.
func unusedIn(t reflect.Type, prefix string, object map[string]any) (all []string) {
	for _, name := range slices.Sorted(maps.Keys(object)) {
		_, isUsed := t.FieldByNameFunc(func(field string) bool { return strings.EqualFold(field, name) })
		text := fmt.Sprint(object[name])
		isDefault := slices.Contains([]string{"", "0", "[]", "map[]", "<nil>"}, text) ||
			object[name] == slices.Contains(onByDefault, name)
		if !isUsed && !isDefault {
			all = append(all, prefix+name)
		}
	}
	return all
}
