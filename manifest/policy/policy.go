// Package policy decides what a commit may declare. It checks Pods against the Pod Security Standards of their
// namespace, evaluates ValidatingAdmissionPolicies, and applies the servers' Minimum. It never sees a secret value, so
// its results are the same with and without the key. Start at Checker.CheckTree.
package policy

import (
	"context"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
)

// Checker checks objects against policies. It is safe for concurrent use.
type Checker struct {
	Minimum  *Minimum      // nil if there is none
	Cache    *Cache        // results of earlier checks; must not be nil
	Program  string        // the executable of the child process, which starts only if an expression has to run
	CPUTime  time.Duration // the limit for all expressions of one check
	Recorded RecordedFunc  // must be set if objects come from the store
}

// Problem is a problem or a note about one object. It never repeats a value of the object.
type Problem struct {
	Object decode.Located
	Violation
}

// Violation is the part of a Problem that does not depend on where the object is declared.
type Violation struct {
	Code    object.ProblemCode
	Subject string
	Field   string
	Message string
	IsNote  bool // it does not reject the commit
}

// Tree is the input of CheckTree.
type Tree struct {
	Objects []decode.Located
	// Partial is set if some files are missing. Then the policies are only validated, and not applied.
	Partial bool
	// Invalid is set if the tree has problems. Then admission policies are not applied: they assume valid objects.
	Invalid bool
}

// CheckTree validates the policies of a tree, and applies them and the Minimum to its objects. An error means that the
// tree could not be checked.
func (c Checker) CheckTree(ctx context.Context, t Tree) ([]Problem, error) {
	t.Objects = c.Recorded.mark(t.Objects)
	r := c.newRun(t.Objects)
	defer r.process.Close()
	for _, d := range t.Objects {
		r.add(d, namespaceLabelProblems(d)...)
	}
	usable := r.validatePolicies(ctx, t)
	if t.Partial {
		return r.found, r.err
	}
	for _, d := range t.Objects {
		r.add(d, r.security(d)...)
		r.add(d, r.Minimum.unlistedHosts(d)...)
	}
	if usable && !t.Invalid {
		r.applyPolicies(ctx, t.Objects)
	}
	return r.found, r.err
}

// run is the state of one check.
type run struct {
	Checker
	objects    []decode.Located // the policies, and what they may depend on
	namespaces map[string]*corev1.Namespace
	process    *process
	found      []Problem
	stopped    bool  // a limit has been exceeded, or err is set
	err        error // a failure that the policies did not cause
}

func (c Checker) newRun(objects []decode.Located) *run {
	r := &run{
		Checker:    c,
		objects:    objects,
		namespaces: map[string]*corev1.Namespace{},
		process:    newProcess(c.Program, c.CPUTime),
	}
	for _, d := range objects {
		if _, ok := d.Object.(*corev1.Namespace); ok {
			r.namespaces[d.ID.Name] = withoutEncrypted(d).(*corev1.Namespace)
		}
	}
	return r
}

func (r *run) add(d decode.Located, remarks ...Violation) {
	for _, remark := range remarks {
		r.found = append(r.found, Problem{d, remark})
	}
}

// namespace returns a namespace. An undeclared one has only its name label.
func (r *run) namespace(name string) *corev1.Namespace {
	if r.namespaces[name] == nil {
		ns := &corev1.Namespace{}
		ns.Name, ns.Labels = name, map[string]string{corev1.LabelMetadataName: name}
		r.namespaces[name] = ns
	}
	return r.namespaces[name]
}

// appendNew appends a note, unless the list has one for the same field.
func appendNew(list []Violation, fields map[string]bool, remark Violation) []Violation {
	if fields[remark.Field] {
		return list
	}
	fields[remark.Field] = true
	return append(list, remark)
}

// IsViolation reports whether a problem means that an object is valid, but violates a policy.
func IsViolation(p object.Problem) bool {
	return slices.Contains([]object.ProblemCode{object.CodePodSecurity, object.CodePolicyViolation}, p.Code)
}
