package traefik

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/ingress"
	"github.com/mainstay-cluster/mainstay/internal/ingress/traefik/config"
)

// crdProvider ends a reference of the form NAMESPACE-NAME@kubernetescrd.
const crdProvider = "@kubernetescrd"

// DockerProvider ends a reference to a middleware that the labels of any Compose project define.
const DockerProvider = "@docker"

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
	switch _, provider, ok := strings.Cut(name, "@"); {
	case name == "":
		return errors.New("must not be empty")
	case ok && "@"+provider != crdProvider && "@"+provider != DockerProvider:
		return errors.New("refers to Traefik's own configuration, which Mainstay cannot read: " +
			"declare it as an object in the repository, and name that")
	}
	return nil
}

// Candidates returns the objects that the name of an unresolved middleware may mean. In NAMESPACE-NAME@kubernetescrd,
// any hyphen may end the namespace. NAME@docker has no namespace.
func Candidates(reference string) (all []config.Ref) {
	if name, ok := strings.CutSuffix(reference, DockerProvider); ok {
		return []config.Ref{{Name: name}}
	}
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

// Projects returns the sorted namespaces of the Compose projects that define a middleware.
type Projects func(middleware string) []string

// MissingError is the error for a reference to a middleware that does not exist.
type MissingError struct{ Reference string }

func (e *MissingError) Error() string { return "there is no middleware " + e.Reference }

// Resolve returns all with each unresolved middleware replaced by its steps. One that cannot be resolved stays as it
// is, so that routers reject its requests. err says why, for the first of them.
func Resolve(all []ingress.Middleware, find Lookup, projects Projects) (resolved []ingress.Middleware, err error) {
	for _, m := range all {
		steps := []ingress.Middleware{m}
		if m.IsUnresolved() {
			r := resolver{find: find, projects: projects}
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
	find     Lookup
	projects Projects
	visited  int
	steps    []ingress.Middleware
}

// existing returns the middlewares that a reference may mean. As in Traefik, several projects may define the same one.
func (r *resolver) existing(reference string) (found []config.Ref) {
	name, isDocker := strings.CutSuffix(reference, DockerProvider)
	if !isDocker {
		return slices.DeleteFunc(Candidates(reference), func(ref config.Ref) bool { return r.find(ref) == nil })
	}
	var first []ingress.Middleware
	for _, namespace := range r.projects(name) {
		ref := config.Ref{Namespace: namespace, Name: name}
		if steps, _ := Translate(r.find(ref), namespace); found == nil || !reflect.DeepEqual(steps, first) {
			found, first = append(found, ref), steps
		}
	}
	return found
}

func (r *resolver) add(reference string) error {
	r.visited++
	if r.visited > maxMiddlewares {
		return fmt.Errorf("a chain contains itself, or more than %d middlewares: shorten it", maxMiddlewares)
	}
	found := r.existing(reference)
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
