package traefik

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/ingress"
	"github.com/mainstay-cluster/mainstay/internal/ingress/traefik/config"
)

// crdProvider ends a reference of the form NAMESPACE-NAME@kubernetescrd.
const crdProvider = "@kubernetescrd"

// maxMiddlewares limits how many middlewares one reference may stand for, chains included.
const maxMiddlewares = 64

// Reference returns an unresolved middleware for a reference from an object in namespace.
func Reference(ref config.Ref, namespace string) ingress.Middleware {
	if strings.Contains(ref.Name, "@") {
		return ingress.Middleware{Name: ref.Name}
	}
	return ingress.Middleware{Name: cmp.Or(ref.Namespace, namespace) + "/" + ref.Name}
}

// CheckReference returns why no object can have the name in a reference.
func CheckReference(name string) error {
	switch {
	case name == "":
		return errors.New("must not be empty")
	case strings.Contains(name, "@") && !strings.HasSuffix(name, crdProvider):
		return errors.New("refers to Traefik's own configuration, which Mainstay cannot read: " +
			"declare it as an object in the repository, and name that")
	}
	return nil
}

// Candidates returns the objects that the name of an unresolved middleware may mean. In NAMESPACE-NAME@kubernetescrd,
// any hyphen may end the namespace.
func Candidates(reference string) (all []config.Ref) {
	joined, isJoined := strings.CutSuffix(reference, crdProvider)
	if namespace, name, ok := strings.Cut(reference, "/"); ok && !strings.Contains(reference, "@") {
		return []config.Ref{{Namespace: namespace, Name: name}}
	}
	const maxNamespace = 63
	for i := range min(len(joined), maxNamespace+1) {
		if isJoined && joined[i] == '-' {
			all = append(all, config.Ref{Namespace: joined[:i], Name: joined[i+1:]})
		}
	}
	return all
}

// Lookup returns a middleware, or nil if there is none.
type Lookup func(config.Ref) *config.Middleware

// MissingError is the error for a reference to a middleware that does not exist.
type MissingError struct{ Reference string }

func (e *MissingError) Error() string { return "there is no middleware " + e.Reference }

// Resolve returns all with each unresolved middleware replaced by its steps. One that cannot be resolved stays as it
// is, so that routers reject its requests. err says why, for the first of them.
func Resolve(all []ingress.Middleware, find Lookup) (resolved []ingress.Middleware, err error) {
	for _, m := range all {
		steps := []ingress.Middleware{m}
		if m.IsUnresolved() {
			r := resolver{find: find}
			if failure := r.add(m.Name); failure != nil {
				err = cmp.Or(err, failure)
			} else {
				steps = r.steps
			}
		}
		resolved = append(resolved, steps...)
	}
	return resolved, err
}

type resolver struct {
	find    Lookup
	visited int
	steps   []ingress.Middleware
}

func (r *resolver) add(reference string) error {
	if r.visited++; r.visited > maxMiddlewares {
		return fmt.Errorf("a chain contains itself, or more than %d middlewares: shorten it", maxMiddlewares)
	}
	found := slices.DeleteFunc(Candidates(reference), func(ref config.Ref) bool { return r.find(ref) == nil })
	if len(found) == 0 {
		return &MissingError{reference}
	}
	name := Reference(found[0], "").Name
	if len(found) > 1 {
		return fmt.Errorf("%s may mean %s or %s: rename one", reference, name, Reference(found[1], "").Name)
	}
	m := r.find(found[0])
	steps, problems := Translate(m, found[0].Namespace)
	if len(problems) > 0 {
		return &MissingError{name}
	}
	for _, step := range steps {
		if !step.IsUnresolved() {
			step.Name = name
			r.steps = append(r.steps, step)
		} else if err := r.add(step.Name); err != nil {
			return err
		}
	}
	return nil
}
