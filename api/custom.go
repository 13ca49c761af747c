package api

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/version"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// The store presents custom objects under their own kinds, so they are read like all others. This file has the few
// places in which they differ.

// anyKindNamed is like object.ByName, but also knows custom kinds.
func anyKindNamed(view state.Reader, name string) (object.Kind, bool) {
	if kind, ok := object.ByName(name); ok {
		return kind, true
	}
	return object.Named(state.CustomKinds(view), name)
}

// versionsByGroup returns the versions of each group of kinds, the preferred one first. Groups keep their order.
func versionsByGroup(kinds []object.Kind) (groups [][]schema.GroupVersion) {
	index := map[string]int{}
	for _, gv := range groupVersions(kinds) {
		if _, known := index[gv.Group]; !known {
			index[gv.Group] = len(groups)
			groups = append(groups, nil)
		}
		groups[index[gv.Group]] = append(groups[index[gv.Group]], gv)
	}
	for _, versions := range groups {
		slices.SortFunc(versions, func(a, b schema.GroupVersion) int {
			return version.CompareKubeAwareVersionStrings(b.Version, a.Version)
		})
	}
	return groups
}

// customTests returns the tests of a field selector for a custom kind.
func customTests(k object.Kind, selector fields.Selector) (tests []fieldTest, err error) {
	for _, r := range selector.Requirements() {
		if !isSelectable(k, r.Field) {
			const why = "field label not supported: %s is no field of a %s that a selector can compare"
			return nil, apierrors.NewBadRequest(fmt.Sprintf(why, r.Field, k.Kind))
		}
		tests = append(tests, fieldTest{path: r.Field, want: r.Value, not: r.Operator == "!="})
	}
	return tests, nil
}

// isSelectable reports whether a path is the name, the namespace, or a scalar field in the schema of a custom kind.
func isSelectable(k object.Kind, path string) bool {
	if path == "metadata.name" || path == "metadata.namespace" {
		return true
	}
	at := *k.DefinedVersion().Schema.OpenAPIV3Schema
	for name := range strings.SplitSeq(path, ".") {
		at = at.Properties[name]
	}
	return at.XIntOrString || slices.Contains([]string{"string", "integer", "boolean"}, at.Type)
}

// valueIn returns the field that a test compares, or "" if obj does not have it.
func (t fieldTest) valueIn(obj object.Object) string {
	switch t.path {
	case "":
		return fieldValue(obj, t.index)
	case "metadata.name":
		return obj.GetName()
	case "metadata.namespace":
		return obj.GetNamespace()
	}
	value, _, _ := unstructured.NestedFieldNoCopy(obj.(*object.Custom).Content(), strings.Split(t.path, ".")...)
	if value == nil {
		return ""
	}
	return fmt.Sprint(value)
}

const controllerAdvice = "Controllers can read custom resources here, but cannot write them, " +
	"not even their status or finalizers. Configure the controller to only read, " +
	"or remove it and commit the objects that it would create."

// adviseController extends the refusal of a write to a custom resource, if the write comes from a controller. It
// returns other errors unchanged.
func (a *API) adviseController(r *http.Request, write Access, err error) error {
	var refused *apierrors.StatusError
	fromController := callerOf(r).ServiceAccount || write.Subresource == "status"
	if !fromController || !apierrors.IsMethodNotSupported(err) || !errors.As(err, &refused) {
		return err
	}
	written := func(k object.Kind) bool { return k.Group == write.Group && k.Resource == write.Resource }
	if slices.ContainsFunc(state.CustomKinds(a.Store.View()), written) {
		refused.ErrStatus.Message += "\n" + controllerAdvice
	}
	return err
}
