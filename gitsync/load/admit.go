package load

import (
	"slices"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state/admit"
)

// admissionKinds decide what admission does. While one of them may be unread, its checks could be wrong.
var admissionKinds = []string{"PriorityClass", "RuntimeClass", "LimitRange", "HorizontalPodAutoscaler"}

// admissionFacts is what the checks of admission need to know about an object.
type admissionFacts struct {
	matters bool // see admit.Matters
	stated  admit.Stated
	account *accountFacts // nil if there is nothing to check
}

// admissionOf returns the facts of obj. written is its manifest, including the fields that are dropped.
func admissionOf(obj object.Object, written *value) admissionFacts {
	f := admissionFacts{matters: admit.Matters(obj), account: accountOf(obj, written)}
	if spec, at := object.PodSpec(obj); spec != nil {
		if v, _, found := written.place(at); found {
			f.stated.Priority = scalar(v.get("priority"))
			f.stated.PreemptionPolicy = scalar(v.get("preemptionPolicy"))
		}
	}
	f.matters = f.matters || f.stated != admit.Stated{}
	return f
}

// scalar returns a value as text. It is "" if the value is missing or null.
func scalar(v *value) string {
	switch {
	case v == nil || v.form == formNull:
		return ""
	case v.form == formList || v.form == formObject:
		return v.form.String()
	}
	return v.text
}

// admission reports undeclared classes, and what LimitRanges and ResourceQuotas forbid.
func (c *cross) admission(all []located, missed *unread) {
	matters := func(d located) bool { return d.admission.matters }
	if !slices.ContainsFunc(all, matters) || slices.ContainsFunc(admissionKinds, missed.mayDeclareAny) {
		return
	}
	declared := make([]admit.Declared, len(all))
	for i, d := range all {
		path, at := d.where(d.at)
		declared[i] = admit.Declared{
			Object: d.Object,
			Path:   path,
			Line:   at.line,
			Stated: d.admission.stated,
		}
	}
	for _, found := range admit.Check(declared) {
		d := all[found.Index]
		o := Object{d.declaration, declared[found.Index].Path, declared[found.Index].Line}
		problem := object.Problem{Object: d.title(), Field: found.Field, Message: found.Message}
		problem.Path, problem.Line, problem.Column = o.Position(found.Field)
		c.add(problem)
	}
}
