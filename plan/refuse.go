package plan

import (
	"cmp"
	"fmt"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// refuse adds a problem for a change that validation forbids, and says what to do instead.
func (c *computation) refuse(d *Desired, err *field.Error) {
	message := c.rules.Message(d.Kind.Kind, err)
	if err.Type == field.ErrorTypeForbidden || err.Type == field.ErrorTypeInvalid {
		message += "; where a field cannot change, give the object another name, " +
			"or remove it in one commit and add it in the next"
	}
	c.problem(d, err.Field, message)
}

// refuseTakenName adds a problem if a controller has already made an object of the same name.
func (c *computation) refuseTakenName(d *Desired, owner *metav1.OwnerReference) {
	const format = "the name is taken by a %s that %s %s made: choose another name"
	c.problem(d, "metadata.name", fmt.Sprintf(format, d.Kind.Kind, owner.Kind, owner.Name))
}

func (c *computation) problem(d *Desired, at, message string) {
	problem := object.Problem{
		Path:    d.Path,
		Line:    d.Line,
		Column:  1,
		Object:  describe(d.Kind, state.KeyOf(d.Object)),
		Field:   at,
		Message: message,
	}
	if d.Position != nil {
		problem.Path, problem.Line, problem.Column = d.Position(at)
	}
	c.problems = append(c.problems, problem)
}

// describe returns "Kind namespace/name", for messages.
func describe(kind object.Kind, key state.Key) string { return kind.Kind + " " + key.String() }

func byPlace(a, b object.Problem) int {
	return cmp.Or(
		cmp.Compare(a.Path, b.Path),
		cmp.Compare(a.Line, b.Line),
		cmp.Compare(a.Column, b.Column),
		cmp.Compare(a.Field, b.Field),
	)
}
