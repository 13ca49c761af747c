package kube

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/redact"
)

// Review checks a manifest of kind k against the fields that Mainstay supports. rejected has an error for every
// unsupported field and value, ordered by field name. ignored names the fields to drop before the object is decoded:
// fields that have no effect, and fields that are rejected as copied from a cluster. raw is the manifest
// as written, before defaults, in the types that encoding/json decodes into; numbers may have any type.
func Review(k object.Kind, raw map[string]any) (rejected field.ErrorList, ignored map[string]bool) {
	tree := fieldTrees()[k.Kind]
	if tree == nil {
		detail := k.Kind + " objects are created by Mainstay and cannot be declared"
		return field.ErrorList{field.Forbidden(nil, detail)}, nil
	}
	r := review{ignored: map[string]bool{}}
	r.checkValue(tree, nil, raw)
	r.checkLastApplied(raw)
	if namespace, _ := lookup(raw, "metadata", "namespace").(string); namespace != "" && !k.Namespaced {
		r.ignored["metadata.namespace"] = true // an API server clears it, too
	}
	r.checkAllocated(raw)
	r.rejected = append(r.rejected, reviewFormerNames(k, raw)...)
	return append(r.rejected, r.mergeCopied()...), r.ignored
}

// unsupportedOrigin marks the errors about what Kubernetes accepts, but Mainstay does not.
const unsupportedOrigin = "mainstay.dev/unsupported"

func unsupportedField(at *field.Path, detail string) *field.Error {
	return field.Forbidden(at, detail).WithOrigin(unsupportedOrigin)
}

// Classify returns the code and subject of the problem for an error of Review or of validation.
func Classify(kind string, err *field.Error) (code object.ProblemCode, subject string) {
	switch {
	case err.Origin == unsupportedOrigin && err.Type == field.ErrorTypeForbidden:
		return object.CodeUnsupportedField, ""
	case err.Origin == unsupportedOrigin:
		if text, ok := err.BadValue.(string); ok && !redact.IsSensitiveField(kind, err.Field) && gotSuffix(text) != "" {
			subject = display.Shorten(text)
		}
		return object.CodeUnsupportedValue, subject
	case err.Type == field.ErrorTypeRequired:
		return object.CodeMissingField, ""
	}
	return object.CodeInvalidValue, ""
}

// review collects the findings in one manifest.
type review struct {
	rejected field.ErrorList
	copied   field.ErrorList // errors for fields that only a cluster writes
	ignored  map[string]bool // by path
}

func (r *review) checkValue(n *fieldNode, at *field.Path, value any) {
	switch {
	case value == nil:
		return
	case n.hasNoEffect(value):
		r.ignored[at.String()] = true
		return
	case n.clusterWritten:
		r.rejectCopied(at, n.rejection)
		return
	case n.rejection != "":
		r.rejected = append(r.rejected, unsupportedField(at, n.rejection))
		return
	}
	if list, ok := value.([]any); ok {
		for i, item := range list {
			r.checkValue(n, at.Index(i), item)
		}
		return
	}
	known := slices.Concat(n.values, n.ignoredValues)
	if known != nil && n.children == nil && !slices.Contains(known, fmt.Sprint(value)) {
		detail := "this value is not supported: "
		detail += cmp.Or(n.advice[fmt.Sprint(value)], "want "+strings.Join(known, " or "))
		r.rejected = append(r.rejected, field.Invalid(at, value, detail).WithOrigin(unsupportedOrigin))
		return
	}
	if fields, ok := value.(map[string]any); ok && n.children != nil {
		r.checkFields(n, at, fields)
	}
}

func (r *review) checkFields(n *fieldNode, at *field.Path, fields map[string]any) {
	if n.children["serviceAccountName"] != nil {
		r.dropDefaultServiceAccount(at, fields)
	}
	for _, key := range slices.Sorted(maps.Keys(fields)) {
		child := at.Child(key)
		childNode := n.field(key)
		value := fields[key]
		if n.keyed {
			child = at.Key(key)
		}
		supported := childNode != nil && childNode.rejection == ""
		switch {
		case value == nil:
			if n.keyed { // a resource without a quantity
				r.ignored[child.String()] = true
			}
		case value == "" && childNode.isChoice() && key != "group": // the empty group is Kubernetes' core group
			r.ignored[child.String()] = true
		case (!supported || childNode.dropIfEmpty) && !n.keyed && !n.oneOf && isEmpty(value):
			r.ignored[child.String()] = true
		case childNode != nil:
			r.checkValue(childNode, child, value)
		default:
			r.rejected = append(r.rejected, unsupportedField(child, "is not supported: remove it"))
		}
	}
}

// rejectCopied records a field that only a cluster writes.
func (r *review) rejectCopied(at *field.Path, why string) {
	r.copied = append(r.copied, unsupportedField(at, why))
	r.ignored[at.String()] = true
}

// checkLastApplied finds the annotation in which kubectl keeps a copy of the whole object.
func (r *review) checkLastApplied(raw map[string]any) {
	if lookup(raw, "metadata", "annotations", corev1.LastAppliedConfigAnnotation) != nil {
		at := field.NewPath("metadata", "annotations").Key(corev1.LastAppliedConfigAnnotation)
		r.rejectCopied(at, lastAppliedAdvice)
	}
}

// checkAllocated finds values that another cluster has chosen, such as a clusterIP. It checks only manifests that were
// copied from a cluster. In other manifests, the author may have chosen these values.
func (r *review) checkAllocated(raw map[string]any) {
	if !slices.ContainsFunc(r.copied, func(err *field.Error) bool { return err.Field == "metadata.uid" }) {
		return
	}
	for _, name := range []string{"clusterIP", "clusterIPs", "nodeName"} {
		value := lookup(raw, "spec", name)
		if value != nil && value != corev1.ClusterIPNone && fmt.Sprint(value) != "["+corev1.ClusterIPNone+"]" {
			r.rejectCopied(field.NewPath("spec", name), "")
		}
	}
}

// mergeCopied returns one error for all fields that were copied from a running cluster. The error has the path of the
// first such field.
func (r *review) mergeCopied() field.ErrorList {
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

// isChoice reports whether fields.txt lists the values of a field. For Kubernetes, "" chooses the default.
func (n *fieldNode) isChoice() bool { return n != nil && len(n.values)+len(n.ignoredValues) > 0 }

// hasNoEffect reports whether fields.txt marks the value as having no effect. A list has no effect if all of its items
// are marked that way.
func (n *fieldNode) hasNoEffect(value any) bool {
	if n.ignoredValues == nil {
		return false
	}
	list, ok := value.([]any)
	if !ok {
		list = []any{value}
	}
	return len(n.ignoredValues) == 0 || !slices.ContainsFunc(list, func(item any) bool {
		return !slices.Contains(n.ignoredValues, textOf(item))
	})
}

// textOf returns a value as fields.txt writes it.
func textOf(value any) string {
	if fields, ok := value.(map[string]any); ok && len(fields) == 0 {
		return "{}"
	}
	return fmt.Sprint(value)
}

// isEmpty reports whether a value is "", an empty list or an empty object.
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

// lookup returns the value at a path of keys, or nil if the path does not exist.
func lookup(raw map[string]any, path ...string) any {
	var value any = raw
	for _, key := range path {
		fields, _ := value.(map[string]any)
		value = fields[key]
	}
	return value
}
