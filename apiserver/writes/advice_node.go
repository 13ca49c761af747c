package writes

import (
	"encoding/json"
	"net/http"
	"reflect"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// drainTaint evicts all Pods from a node.
var drainTaint = map[string]any{"key": "drain", "effect": string(corev1.TaintEffectNoExecute)}

// nodeAdvice returns the complete manifest that cordons, drains, taints or labels a node, and says where to put the
// manifest. It returns "" for any other write. Nodes exist before anybody declares them, so often there is no manifest
// to point to.
func (write rejectedWrite) nodeAdvice() string {
	view := write.view
	node, _ := write.obj.(*corev1.Node)
	pod, isPod := write.obj.(*corev1.Pod)
	if isPod && write.command == "drain" { // a drain evicts the node's Pods one by one
		node, _ = state.Get[*corev1.Node](view, state.Key{Name: pod.Spec.NodeName})
	}
	if node == nil {
		return ""
	}
	if isPod && !node.Spec.Unschedulable {
		// kubectl already printed the manifest when it tried to cordon the node.
		return "Mainstay is changed through Git: Pods leave the node once the manifest above is pushed"
	}
	source := tables.SourceOf(view, node)
	manifest := map[string]any{"apiVersion": "v1", "kind": "Node", "metadata": map[string]any{"name": node.Name}}
	if source != nil && json.Unmarshal(source.Spec.Declared, &manifest) != nil {
		return ""
	}
	if !write.applyToNode(manifest) {
		return ""
	}
	text, err := yaml.Marshal(manifest)
	if err != nil {
		return ""
	}
	if source != nil {
		return adviceFor(view, node) + ". Change the manifest to:\n\n" + string(text)
	}
	where := manifestsLocation(view)
	return "Mainstay is changed through Git: add this to " + where + " and push\n\n---\n" + string(text)
}

// applyToNode applies the write to a Node's manifest. It reports whether the write changes a Node at all.
func (write rejectedWrite) applyToNode(manifest map[string]any) bool {
	spec, metadata := childMap(manifest, "spec"), childMap(manifest, "metadata")
	taints, _ := spec["taints"].([]any)
	unschedulable := write.patch.Spec.Unschedulable
	switch {
	case write.command == "drain":
		spec["unschedulable"], spec["taints"] = true, append(withoutTaint(taints, drainTaint), drainTaint)
	case write.method != http.MethodPatch:
		return false
	case unschedulable != nil && *unschedulable:
		spec["unschedulable"] = true
	case write.command == "uncordon", unschedulable != nil:
		delete(spec, "unschedulable")
		spec["taints"] = withoutTaint(taints, drainTaint)
	case write.command == "taint":
		spec["taints"] = declarableTaints(write.patch.Spec.Taints)
	case len(write.patch.Metadata.Labels)+len(write.patch.Metadata.Annotations) == 0:
		return false
	}
	applyMapPatch(childMap(metadata, "labels"), write.patch.Metadata.Labels)
	applyMapPatch(childMap(metadata, "annotations"), write.patch.Metadata.Annotations)
	pruneEmpty(spec, "taints")
	pruneEmpty(metadata, "labels", "annotations")
	pruneEmpty(manifest, "spec")
	return true
}

// childMap returns the object in a field, and creates it if it is missing.
func childMap(parent map[string]any, field string) map[string]any {
	inner, ok := parent[field].(map[string]any)
	if !ok {
		inner = map[string]any{}
		parent[field] = inner
	}
	return inner
}

// pruneEmpty removes empty fields.
func pruneEmpty(from map[string]any, fields ...string) {
	for _, field := range fields {
		value := reflect.ValueOf(from[field])
		isCollection := value.Kind() == reflect.Map || value.Kind() == reflect.Slice
		if !value.IsValid() || isCollection && value.Len() == 0 {
			delete(from, field)
		}
	}
}

func applyMapPatch(into map[string]any, values map[string]*string) {
	for key, value := range values {
		if value == nil {
			delete(into, key)
			continue
		}
		into[key] = *value
	}
}

func withoutTaint(taints []any, remove map[string]any) []any {
	return slices.DeleteFunc(slices.Clone(taints), func(t any) bool {
		taint, ok := t.(map[string]any)
		return ok && taint["key"] == remove["key"] && taint["effect"] == remove["effect"]
	})
}

// declarableTaints returns the taints that a repository may declare. Taints for a node's conditions belong to the
// cluster.
func declarableTaints(taints []map[string]any) (kept []any) {
	for _, taint := range taints {
		if key, _ := taint["key"].(string); !strings.HasPrefix(key, "node.kubernetes.io/") {
			delete(taint, "timeAdded")
			kept = append(kept, taint)
		}
	}
	return kept
}
