package api

import (
	"encoding/json"
	"net/http"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// drainTaint evicts all Pods from a node.
var drainTaint = map[string]any{"key": "drain", "effect": string(corev1.TaintEffectNoExecute)}

// nodeAdvice returns the complete manifest that cordons, drains, taints or labels a node, and says where to put it. It
// returns "" for any other wish. Nodes exist before anybody declares them, so often there is no manifest to point to.
func (w wish) nodeAdvice(view *state.Snapshot, obj object.Object) string {
	node := w.node(view, obj)
	if node == nil {
		return ""
	}
	if _, isPod := obj.(*corev1.Pod); isPod && !node.Spec.Unschedulable {
		// kubectl already printed the manifest when it tried to cordon the node.
		return "Mainstay is changed through Git: Pods leave the node once the manifest above is pushed"
	}
	key := state.Key{Name: object.SourceName(object.KindOf(node), node.Name)}
	source, declared := state.Get[*object.Source](view, key)
	manifest := map[string]any{"apiVersion": "v1", "kind": "Node", "metadata": map[string]any{"name": node.Name}}
	if declared && json.Unmarshal(source.Spec.Declared, &manifest) != nil {
		return ""
	}
	if !w.change(manifest) {
		return ""
	}
	text, err := yaml.Marshal(manifest)
	if err != nil {
		return ""
	}
	if declared {
		return adviceFor(view, node) + ". The manifest is to read:\n\n" + string(text)
	}
	return "Mainstay is changed through Git: add this to " + manifestsOf(view) + " and push\n\n---\n" + string(text)
}

// node returns the node that the wish is about, or nil. A drain evicts one Pod after the other, so for a Pod it is the
// node that the Pod runs on.
func (w wish) node(view *state.Snapshot, obj object.Object) *corev1.Node {
	switch o := obj.(type) {
	case *corev1.Node:
		return o
	case *corev1.Pod:
		if node, ok := state.Get[*corev1.Node](view, state.Key{Name: o.Spec.NodeName}); ok && w.command == "drain" {
			return node
		}
	}
	return nil
}

// change applies the wish to a Node's manifest. It reports whether the wish changes a Node at all.
func (w wish) change(manifest map[string]any) bool {
	spec, metadata := part(manifest, "spec"), part(manifest, "metadata")
	taints, _ := spec["taints"].([]any)
	unschedulable := w.patch.Spec.Unschedulable
	switch {
	case w.command == "drain":
		spec["unschedulable"], spec["taints"] = true, append(without(taints, drainTaint), drainTaint)
	case w.method != http.MethodPatch:
		return false
	case unschedulable != nil && *unschedulable:
		spec["unschedulable"] = true
	case w.command == "uncordon", unschedulable != nil:
		delete(spec, "unschedulable")
		spec["taints"] = without(taints, drainTaint)
	case w.command == "taint":
		spec["taints"] = declarable(w.patch.Spec.Taints)
	case len(w.patch.Metadata.Labels)+len(w.patch.Metadata.Annotations) == 0:
		return false
	}
	put(part(metadata, "labels"), w.patch.Metadata.Labels)
	put(part(metadata, "annotations"), w.patch.Metadata.Annotations)
	prune(spec, "taints")
	prune(metadata, "labels", "annotations")
	prune(manifest, "spec")
	return true
}

// part returns the object in a field, and creates it if it is missing.
func part(of map[string]any, field string) map[string]any {
	inner, ok := of[field].(map[string]any)
	if !ok {
		inner = map[string]any{}
		of[field] = inner
	}
	return inner
}

// prune removes empty fields.
func prune(from map[string]any, fields ...string) {
	for _, field := range fields {
		switch value := from[field].(type) {
		case nil:
			delete(from, field)
		case map[string]any:
			if len(value) == 0 {
				delete(from, field)
			}
		case []any:
			if len(value) == 0 {
				delete(from, field)
			}
		}
	}
}

func put(into map[string]any, values map[string]*string) {
	for key, value := range values {
		if value == nil {
			delete(into, key)
			continue
		}
		into[key] = *value
	}
}

func without(taints []any, gone map[string]any) []any {
	return slices.DeleteFunc(slices.Clone(taints), func(t any) bool {
		taint, ok := t.(map[string]any)
		return ok && taint["key"] == gone["key"] && taint["effect"] == gone["effect"]
	})
}

// declarable returns the taints that a repository may declare. Taints for a node's conditions belong to the cluster.
func declarable(taints []map[string]any) (kept []any) {
	for _, taint := range taints {
		if key, _ := taint["key"].(string); !strings.HasPrefix(key, "node.kubernetes.io/") {
			delete(taint, "timeAdded")
			kept = append(kept, taint)
		}
	}
	return kept
}
