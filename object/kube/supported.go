package kube

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/mainstay-cluster/mainstay/object"
)

// Review checks a manifest of kind k against the fields that Mainstay supports (P9). refused has an error for every
// unsupported field and value, ordered by field name. idle names the fields to drop before the object is decoded:
// fields that have no effect, and fields that were refused because they were copied from a cluster. raw is the manifest
// as written, before defaults, in the types that encoding/json decodes into; numbers may have any type.
func Review(k object.Kind, raw map[string]any) (refused field.ErrorList, idle map[string]bool) {
	tree := fieldTrees()[k.Kind]
	if tree == nil {
		return field.ErrorList{field.Forbidden(nil, k.Kind+" objects are made by Mainstay, not declared")}, nil
	}
	r := review{idle: map[string]bool{}}
	r.value(tree, nil, raw)
	r.annotations(raw)
	r.allocated(raw)
	r.templateNamespace(raw)
	return append(r.refused, r.copiedTogether()...), r.idle
}

// review collects the findings in one manifest.
type review struct {
	refused field.ErrorList
	copied  field.ErrorList // errors for fields that only a cluster writes
	idle    map[string]bool // by path
}

func (r *review) value(n *node, at *field.Path, value any) {
	switch {
	case value == nil:
		return
	case n.hasNoEffect(value):
		r.idle[at.String()] = true
		return
	case n.copied:
		r.copy(at, n.refuse)
		return
	case n.refuse != "":
		r.refused = append(r.refused, field.Forbidden(at, n.refuse))
		return
	}
	if list, ok := value.([]any); ok {
		for i, item := range list {
			r.value(n, at.Index(i), item)
		}
		return
	}
	known := slices.Concat(n.values, n.idle)
	if known != nil && n.below == nil && !slices.Contains(known, fmt.Sprint(value)) {
		detail := "this value is not carried out by this version of Mainstay: "
		detail += cmp.Or(n.advice[fmt.Sprint(value)], "want "+strings.Join(known, " or "))
		r.refused = append(r.refused, field.Invalid(at, value, detail))
		return
	}
	if fields, ok := value.(map[string]any); ok && n.below != nil {
		r.fields(n, at, fields)
	}
}

func (r *review) fields(n *node, at *field.Path, fields map[string]any) {
	if n.below["serviceAccountName"] != nil {
		r.defaultAccount(at, fields)
	}
	for _, key := range slices.Sorted(maps.Keys(fields)) {
		child := at.Child(key)
		below := n.field(key)
		value := fields[key]
		if n.keyed {
			child = at.Key(key)
		}
		carried := below != nil && below.refuse == ""
		switch {
		case value == nil:
		case (!carried || below.blank) && !n.keyed && !n.oneOf && isEmpty(value):
			r.idle[child.String()] = true
		case below != nil:
			r.value(below, child, value)
		default:
			r.refused = append(r.refused, field.Forbidden(child,
				"is not carried out by this version of Mainstay: remove it"))
		}
	}
}

// copy records a field that only a cluster writes.
func (r *review) copy(at *field.Path, why string) {
	r.copied = append(r.copied, field.Forbidden(at, why))
	r.idle[at.String()] = true
}

// annotations finds the annotation in which kubectl keeps a copy of the whole object.
func (r *review) annotations(raw map[string]any) {
	if lookUp(raw, "metadata", "annotations", corev1.LastAppliedConfigAnnotation) != nil {
		r.copy(field.NewPath("metadata", "annotations").Key(corev1.LastAppliedConfigAnnotation), lastAppliedAdvice)
	}
}

// allocated finds values that another cluster has chosen, such as a clusterIP. It looks only at objects that were
// copied from a cluster, because otherwise the author may have chosen them.
func (r *review) allocated(raw map[string]any) {
	if !slices.ContainsFunc(r.copied, func(err *field.Error) bool { return err.Field == "metadata.uid" }) {
		return
	}
	for _, name := range []string{"clusterIP", "clusterIPs", "nodeName"} {
		value := lookUp(raw, "spec", name)
		if value != nil && value != corev1.ClusterIPNone && fmt.Sprint(value) != "["+corev1.ClusterIPNone+"]" {
			r.copy(field.NewPath("spec", name), "")
		}
	}
}

// templateNamespace refuses a template whose namespace differs from its owner's, where its Pods are always created.
func (r *review) templateNamespace(raw map[string]any) {
	own, named := lookUp(raw, "metadata", "namespace"), lookUp(raw, "spec", "template", "metadata", "namespace")
	if own == nil || own == "" {
		own = metav1.NamespaceDefault
	}
	if named != nil && named != "" && named != own {
		detail := fmt.Sprintf("Pods live in their owner's namespace, which is %v: remove it", own)
		at := field.NewPath("spec", "template", "metadata", "namespace")
		r.refused = append(r.refused, field.Forbidden(at, detail))
	}
}

// copiedTogether returns one error for all fields that were copied from a running cluster, at the first of them.
func (r *review) copiedTogether() field.ErrorList {
	if len(r.copied) < 2 {
		return r.copied
	}
	names := make([]string, len(r.copied))
	for i, err := range r.copied {
		names[i] = strings.TrimPrefix(err.Field, "metadata.")
	}
	last := len(names) - 1
	list := strings.Join(names[:last], ", ") + " and " + names[last]
	r.copied[0].Detail = "was copied from a running cluster: remove " + list
	return r.copied[:1]
}

// hasNoEffect reports whether fields.txt marks the value as idle. A list is idle if all its items are.
func (n *node) hasNoEffect(value any) bool {
	if n.idle == nil {
		return false
	}
	list, ok := value.([]any)
	if !ok {
		list = []any{value}
	}
	return len(n.idle) == 0 || !slices.ContainsFunc(list, func(item any) bool {
		return !slices.Contains(n.idle, textOf(item))
	})
}

// textOf returns a value as fields.txt writes it.
func textOf(value any) string {
	if fields, ok := value.(map[string]any); ok && len(fields) == 0 {
		return "{}"
	}
	return fmt.Sprint(value)
}

// isEmpty reports whether a value holds nothing: "", or a list or an object without anything in it.
func isEmpty(value any) bool {
	switch v := value.(type) {
	case string:
		return v == ""
	case []any:
		return len(v) == 0
	case map[string]any:
		return len(v) == 0
	}
	return false
}

// lookUp returns what is at a path of keys, nil if there is nothing.
func lookUp(raw map[string]any, path ...string) any {
	var value any = raw
	for _, key := range path {
		fields, _ := value.(map[string]any)
		value = fields[key]
	}
	return value
}
