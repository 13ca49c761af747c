package check

import (
	"slices"

	"github.com/mainstay-cluster/mainstay/cluster/admission"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
)

// admissionKinds are the kinds that affect admission. If an unparsed document may declare one of them, the admission
// checks are skipped, since their results could be wrong.
var admissionKinds = []string{"PriorityClass", "RuntimeClass", "LimitRange", "HorizontalPodAutoscaler"}

// checkAdmission reports undeclared PriorityClasses and RuntimeClasses, and violations of LimitRanges and
// ResourceQuotas.
func checkAdmission(c *manifest.Compilation) {
	relevant := func(d decode.Located) bool { return d.Admission.Relevant }
	if !slices.ContainsFunc(c.All, relevant) || slices.ContainsFunc(admissionKinds, c.Unparsed.MayDeclareAny) {
		return
	}
	declared := make([]admission.Declared, len(c.All))
	for i, d := range c.All {
		at := d.Place()
		declared[i] = admission.Declared{
			Object: d.Object,
			Path:   at.Path,
			Line:   at.Line,
			Stated: d.Admission.Stated,
		}
	}
	for _, found := range admission.Check(declared) {
		d := c.All[found.Index]
		if id, ok := undeclaredClass(c, d, found.Field); ok {
			c.RejectUndeclared(id, d.RawFieldProblem(object.CodeUndeclaredReference, found.Field, "%s", found.Message))
			continue
		}
		c.Reject(d.RawFieldProblem(object.CodeAdmissionDenied, found.Field, "%s", found.Message))
	}
}

// undeclaredClass returns the PriorityClass or RuntimeClass that a field of d names, if it is not declared.
func undeclaredClass(c *manifest.Compilation, d decode.Located, field string) (id decode.Identity, ok bool) {
	spec, specPath := object.PodSpec(d.Object)
	switch {
	case spec == nil:
		return id, false
	case field == specPath+".priorityClassName":
		id = decode.Identity{Kind: "PriorityClass", Name: spec.PriorityClassName}
	case field == specPath+".runtimeClassName" && spec.RuntimeClassName != nil:
		id = decode.Identity{Kind: "RuntimeClass", Name: *spec.RuntimeClassName}
	}
	_, declared := c.ByID[id]
	return id, id.Name != "" && !declared
}
