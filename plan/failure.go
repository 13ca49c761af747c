package plan

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// DigestOfSources returns a digest of the active declarations that may matter to a failure. culprits are the objects
// that have failed, and what they depend on.
func DigestOfSources(r state.Reader, culprits []object.Subject) string {
	d := newFailureDigest(culprits)
	for source := range activeSources(r, "") {
		subject := object.Subject{Kind: source.Spec.Kind, Namespace: source.Namespace, Name: source.Spec.Name}
		d.add(subject, source.Spec.Declared)
	}
	return d.String()
}

// DigestOfDesired is like DigestOfSources for the declarations of a commit.
func DigestOfDesired(desired []Desired, culprits []object.Subject) string {
	d := newFailureDigest(culprits)
	for i := range desired {
		obj := desired[i].Object
		subject := object.Subject{Kind: desired[i].Kind.Kind, Namespace: obj.GetNamespace(), Name: obj.GetName()}
		d.add(subject, desired[i].Declared)
	}
	return d.String()
}

// failureDigest sums up declarations, in any order.
type failureDigest struct {
	culprits   map[object.Subject]bool
	namespaces map[string]bool
	sums       []string
}

func newFailureDigest(culprits []object.Subject) *failureDigest {
	d := &failureDigest{culprits: map[object.Subject]bool{}, namespaces: map[string]bool{}}
	for _, subject := range culprits {
		d.culprits[subject], d.namespaces[subject.Namespace] = true, true
	}
	return d
}

func (d *failureDigest) add(subject object.Subject, declared []byte) {
	if d.mayMatter(subject) {
		d.sums = append(d.sums, fmt.Sprintf("%v %x", subject, sha256.Sum256(declared)))
	}
}

// mayMatter reports whether changing an object may repair the failure. A missing Service, policy, Job or node can, but
// not a workload or a setting that the culprits do not use.
func (d *failureDigest) mayMatter(subject object.Subject) bool {
	switch subject.Kind {
	case "Inventory":
		return false // it changes with anything in its project
	case "Namespace":
		return d.namespaces[subject.Name]
	case "ConfigMap", "Secret", "CronJob":
		return d.culprits[subject]
	}
	if subject.IsLongRunning() {
		return d.culprits[subject]
	}
	return subject.Namespace == "" || d.namespaces[subject.Namespace]
}

func (d *failureDigest) String() string {
	slices.Sort(d.sums)
	sum := sha256.Sum256(fmt.Append(nil, d.sums))
	return hex.EncodeToString(sum[:])
}

// JobsNotUndone names the Jobs that have run, or begun to, since the last good revision. Call it before RollBack.
func JobsNotUndone(r state.Reader, scope object.Scope) (names []string) {
	for lastGood := range tables.LastGoods(r, scope) {
		source, isDeclared := state.Get[*object.Source](r, state.KeyOf(lastGood))
		if !isDeclared || source.Run() == "" || source.Run() == lastGood.Annotations[object.RunAnnotation] {
			continue
		}
		key := state.Key{Namespace: source.Namespace, Name: source.Spec.Name}
		if tables.ResultOf(r, source) != nil || hasRunningPod(r, key) {
			names = append(names, tables.Name(r, "Job", key).String())
		}
	}
	return names
}

func hasRunningPod(r state.Reader, job state.Key) bool {
	for pod := range state.ListBy(r, tables.UnfinishedJobPods, job.String()) {
		if pod.Status.Phase == corev1.PodRunning {
			return true
		}
	}
	return false
}
