package kube

import (
	"slices"
	"strings"

	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/client-go/util/jsonpath"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// Kubernetes' own validation of definitions would add about 100 packages of its API server to the binary, and its
// errors repeat the values of defaults.

// Limits that keep discovery documents and tables small.
const (
	maxVersions = 64
	maxColumns  = 64
)

// defaultDefinition also sets the status, which follows from the spec: a definition is served as soon as it is stored.
func defaultDefinition(d *object.Definition) {
	d.Status = apiextensionsv1.CustomResourceDefinitionStatus{}
	apiextensionsv1.SetObjectDefaults_CustomResourceDefinition(d)
	d.Status.AcceptedNames = d.Spec.Names
	d.Status.Conditions = []apiextensionsv1.CustomResourceDefinitionCondition{
		{Type: apiextensionsv1.NamesAccepted, Status: apiextensionsv1.ConditionTrue, Reason: "NoConflicts"},
		{Type: apiextensionsv1.Established, Status: apiextensionsv1.ConditionTrue, Reason: "InitialNamesAccepted"},
	}
}

// validateDefinitionCreate also validates updates. Any field may change, because all objects must be valid under the
// new definition in the same commit.
func validateDefinitionCreate(d *object.Definition) field.ErrorList {
	spec := field.NewPath("spec")
	errs := slices.Concat(validateMeta(&d.ObjectMeta), validateNames(spec.Child("names"), &d.Spec.Names))
	if len(validation.IsDNS1123Subdomain(d.Spec.Group)) > 0 || !strings.Contains(d.Spec.Group, ".") {
		errs = append(errs, field.Invalid(spec.Child("group"), d.Spec.Group, "must be a domain such as example.com"))
	}
	if want := d.Spec.Names.Plural + "." + d.Spec.Group; len(errs) == 0 && d.Name != want {
		detail := "must be spec.names.plural and spec.group, joined by a dot: " + want
		errs = append(errs, field.Invalid(field.NewPath("metadata", "name"), d.Name, detail))
	}
	if d.Spec.Scope == "" {
		errs = append(errs, field.Required(spec.Child("scope"), "must be Namespaced or Cluster"))
	}
	return append(errs, validateVersions(spec.Child("versions"), d.Spec.Versions)...)
}

func validateNames(at *field.Path, names *apiextensionsv1.CustomResourceDefinitionNames) field.ErrorList {
	errs := validateLabel(at.Child("plural"), names.Plural)
	if kindErrs := validateLabel(at.Child("kind"), strings.ToLower(names.Kind)); kindErrs != nil {
		return append(errs, kindErrs...) // singular and listKind are derived from kind
	}
	errs = append(errs, validateLabel(at.Child("singular"), names.Singular)...)
	errs = append(errs, validateLabel(at.Child("listKind"), strings.ToLower(names.ListKind))...)
	if names.ListKind == names.Kind {
		errs = append(errs, field.Invalid(at.Child("listKind"), names.ListKind, "must differ from kind"))
	}
	for i, short := range names.ShortNames {
		errs = append(errs, validateLabel(at.Child("shortNames").Index(i), short)...)
	}
	for i, category := range names.Categories {
		errs = append(errs, validateLabel(at.Child("categories").Index(i), category)...)
	}
	return errs
}

func validateLabel(at *field.Path, label string) field.ErrorList {
	if label == "" {
		return field.ErrorList{field.Required(at, "")}
	}
	if problems := validation.IsDNS1035Label(label); len(problems) > 0 {
		return field.ErrorList{field.Invalid(at, label, problems[0])}
	}
	return nil
}

func validateVersions(at *field.Path, versions []apiextensionsv1.CustomResourceDefinitionVersion) field.ErrorList {
	if len(versions) > maxVersions {
		return field.ErrorList{field.TooMany(at, len(versions), maxVersions)}
	}
	c := newChecker(nil)
	seen := map[string]bool{}
	stored := 0
	for i := range versions {
		v, at := &versions[i], at.Index(i)
		c.add(validateLabel(at.Child("name"), v.Name)...)
		if seen[v.Name] {
			c.add(field.Duplicate(at.Child("name"), v.Name))
		}
		seen[v.Name] = true
		if v.Storage {
			stored++
		}
		c.checkRootSchema(at.Child("schema", "openAPIV3Schema"), v.Schema)
		c.add(validateColumns(at.Child("additionalPrinterColumns"), v.AdditionalPrinterColumns)...)
	}
	if stored != 1 {
		c.add(field.Forbidden(at, "exactly one version must have storage: true"))
	}
	return c.result(at)
}

var columnTypes = []string{"boolean", "date", "integer", "number", "string"}

func validateColumns(at *field.Path, all []apiextensionsv1.CustomResourceColumnDefinition) (errs field.ErrorList) {
	if len(all) > maxColumns {
		return field.ErrorList{field.TooMany(at, len(all), maxColumns)}
	}
	for i, column := range all {
		at := at.Index(i)
		if column.Name == "" {
			errs = append(errs, field.Required(at.Child("name"), ""))
		}
		if !slices.Contains(columnTypes, column.Type) {
			errs = append(errs, field.NotSupported(at.Child("type"), column.Type, columnTypes))
		}
		if !isColumnPath(column.JSONPath) {
			const detail = "must be a JSON path such as .spec.size, without .. and without lists of indexes"
			errs = append(errs, field.Invalid(at.Child("jsonPath"), column.JSONPath, detail))
		}
	}
	return errs
}

// maxColumnPath is the length of the longest JSON path of a column, in bytes.
const maxColumnPath = 1024

// isColumnPath reports whether a column may have this JSON path. Recursive descent and unions are rejected, because
// each one multiplies the work for a cell.
func isColumnPath(path string) bool {
	if len(path) > maxColumnPath || !strings.HasPrefix(path, ".") {
		return false
	}
	parsed, err := jsonpath.Parse("column", "{"+path+"}")
	return err == nil && len(parsed.Root.Nodes) == 1 && isLinear(parsed.Root)
}

func isLinear(n jsonpath.Node) bool {
	switch n := n.(type) {
	case *jsonpath.ListNode:
		return !slices.ContainsFunc(n.Nodes, func(n jsonpath.Node) bool { return !isLinear(n) })
	case *jsonpath.FilterNode:
		return isLinear(n.Left) && isLinear(n.Right)
	case *jsonpath.RecursiveNode, *jsonpath.UnionNode, *jsonpath.IdentifierNode:
		return false
	}
	return true
}
