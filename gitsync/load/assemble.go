package load

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/object"
)

// clusterFile holds the cluster's own settings, at the root of the tree.
const clusterFile = "mainstay.yaml"

// located is a declaration together with its file in this tree. Other trees may have the same declaration in another
// file.
type located struct {
	*declaration
	path  string // from the repository's root
	file  string // from the tree's root
	above int    // in a large file: the number of lines before the part that holds the declaration
}

// where returns the file and position of a value in the declaration. If kustomize built the object, the value may come
// from any file of the build.
func (d located) where(at position) (path string, in position) {
	if from := d.declaration.file; from != nil && from.build != nil {
		return from.build.place(at)
	}
	return d.path, position{line: at.line + d.above, col: at.col}
}

func (d located) problem(at position, field, format string, args ...any) object.Problem {
	path, at := d.where(at)
	return object.Problem{
		Path:    path,
		Line:    at.line,
		Column:  at.col,
		Object:  d.title(),
		Field:   field,
		Message: fmt.Sprintf(format, args...),
	}
}

func (d located) title() string { return d.Kind.Kind + " " + d.id.shown() }

func (d located) place() string {
	path, at := d.where(d.at)
	return fmt.Sprintf("%s:%d", path, at.line)
}

// identity identifies an object: two declarations with the same identity declare the same object.
type identity struct{ kind, namespace, name string }

func identityOf(kind object.Kind, obj object.Object) identity {
	id := identity{kind: kind.Kind, name: obj.GetName()}
	if kind.Namespaced {
		id.namespace = obj.GetNamespace()
	}
	return id
}

func (i identity) shown() string {
	if i.namespace == "" {
		return object.Shorten(i.name)
	}
	return object.Shorten(i.namespace) + "/" + object.Shorten(i.name)
}

// assemble combines the manifests of a tree and runs the checks that need all of them.
func (l *Loader) assemble(
	ctx context.Context, prefix string, walked *found, manifests, built []*manifest,
) (Set, []object.Problem, error) {
	problems := slices.Clone(walked.problems)
	count := 0
	for _, m := range slices.Concat(manifests, built) {
		if m != nil {
			count += m.count()
		}
	}
	all := make([]located, 0, count)
	missed := unread{all: walked.lost}
	for i, m := range manifests {
		if m == nil {
			continue // skipped because the tree is too large; an earlier manifest reports that
		}
		missed.merge(m.unread)
		name := path.Join(prefix, walked.files[i].Path)
		for _, p := range m.problems {
			p.Path = name
			problems = append(problems, p)
		}
		all = m.locate(all, name, walked.files[i].Path)
	}
	for _, m := range built {
		missed.merge(m.unread)
		problems = append(problems, m.problems...)
		all = m.locate(all, "", "")
	}
	custom := &resolver{partial: walked.lost && len(problems) == 0, missed: &missed, rules: l.ruleProcess()}
	if all = custom.resolveCustom(ctx, all); custom.err != nil {
		return Set{}, nil, custom.err
	}
	between := checkAll(all)
	between.checkMissing(all, &missed)
	between.checkCustom(custom.objects, &missed)
	problems = slices.Concat(problems, custom.problems, between.problems)
	if len(all) == 0 && len(problems) == 0 && len(custom.notes) == 0 {
		problems = append(problems, noObjects(prefix, len(walked.files)))
	}
	notes := slices.Concat(between.storageNotes(all), between.balancerNotes(all), between.ingressNotes(all),
		between.gatewayNotes(all), autoscalerNotes(all), tokenNotes(all), ruleNotes(all))
	notes = append(notes, custom.notes...)
	if len(problems) > 0 {
		return Set{Notes: notes}, sortProblems(problems), nil
	}
	set := setOf(append(all, custom.objects...), len(walked.files)+len(walked.sources))
	set.Notes = notes
	return set, nil, nil
}

// noObjects returns the problem of a tree without objects: a wrong --path must not delete everything.
func noObjects(prefix string, files int) object.Problem {
	const text = "0 objects found under %s (%d files ending in .yaml, .yml or .json): " +
		"check the path; if nothing is meant to run, say so with a %s that holds a Cluster"
	return object.Problem{Path: orDot(prefix), Message: fmt.Sprintf(text, orDot(prefix), files, clusterFile)}
}

// setOf returns the Set of a tree that has no problems. It sorts the slice in place.
func setOf(all []located, files int) Set {
	set := Set{Files: files, Objects: make([]Object, len(all))}
	slices.SortFunc(all, func(a, b located) int {
		if a.rank != b.rank {
			return cmp.Compare(a.rank, b.rank)
		}
		if a.id.kind != b.id.kind { // all custom kinds have the same rank
			return strings.Compare(a.id.kind, b.id.kind)
		}
		if a.id.namespace != b.id.namespace {
			return strings.Compare(a.id.namespace, b.id.namespace)
		}
		return strings.Compare(a.id.name, b.id.name)
	})
	for i, d := range all {
		path, at := d.where(d.at)
		set.Objects[i] = Object{d.declaration, path, at.line}
		if c, ok := d.Object.(*object.Cluster); ok {
			set.Cluster = c
		}
	}
	return set
}
