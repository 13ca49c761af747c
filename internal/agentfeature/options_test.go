package agentfeature

import (
	"reflect"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
)

// nestedFields has the fields inside each option. Add rows for a new option, but never change those of a released one.
var nestedFields = map[string]string{
	"pod.files":                "uid gid links joined",
	"container.healthCheck":    "intervalSeconds timeoutSeconds retries startPeriodSeconds startIntervalSeconds",
	"container.mounts":         "fill relabel share mustExist propagation recursive",
	"container.mounts.share":   "type device subPath",
	"container.folders":        "files except",
	"container.devices":        "host path permissions",
	"container.deviceRequests": "driver count ids capabilities options",
	"container.ulimits":        "soft hard",
}

// collectFields adds the JSON names of the fields of each struct in a type, by the struct's path.
func collectFields(found map[string]string, path string, t reflect.Type) {
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
		collectFields(found, path, t.Elem())
	case reflect.Struct:
		var names []string
		for field := range t.Fields() {
			name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
			names = append(names, name)
			collectFields(found, path+"."+name, field.Type)
		}
		found[path] = strings.Join(names, " ")
	}
}

func TestOptionsGainNoNestedField(t *testing.T) {
	found := map[string]string{}
	collectFields(found, "pod", reflect.TypeFor[dockeropts.PodOptions]())
	collectFields(found, "container", reflect.TypeFor[dockeropts.ContainerOptions]())
	delete(found, "pod") // each option has a feature
	delete(found, "container")
	if diff := cmp.Diff(nestedFields, found); diff != "" {
		t.Errorf("A field inside an option has no feature, so its Pods would be scheduled to agents that refuse them. "+
			"Make it an option of its own (-known +found):\n%s", diff)
	}
}
