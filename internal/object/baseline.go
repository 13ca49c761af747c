package object

import (
	"reflect"
	"slices"
	"sync"

	"github.com/mainstay-cluster/mainstay/internal/object/record"
)

// BaselineRecord of a Revision holds its Baseline.
var BaselineRecord = &record.Annotation[Baseline]{Key: "mainstay.dev/baseline"}

// Baseline records what worked, and what did not, when a revision became active.
// +k8s:deepcopy-gen=false
type Baseline struct {
	// Unaffected lists the unavailable workloads and Pods that no commit since the last converged revision has
	// affected, by BaselineID. The revision does not wait for them.
	Unaffected []string `json:"unaffected,omitempty"`
	// Retried lists those that had missed their deadline, and that the commit may repair. They get a new deadline.
	Retried []string `json:"retried,omitempty"`
	// Expected lists what the commits affect, and what must therefore work before the revision converges.
	Expected []Expectation `json:"expected,omitempty"`
	// Unchecked counts the Services, hosts and connections for which Expected has no room.
	Unchecked int `json:"unchecked,omitempty"`
	// Confined means that the commits have changed nothing outside of Namespaces, and that Expected is complete.
	Confined   bool     `json:"confined,omitempty"`
	Namespaces []string `json:"namespaces,omitempty"`
	Scope
}

// Scope says which namespaces count for a revision's verdict, and are restored by its rollback. The zero value has all.
// +k8s:deepcopy-gen=false
type Scope struct {
	// Only is the one namespace of a followed project's revision.
	Only string `json:"only,omitempty"`
	// Except lists the followed projects that a revision of the cluster's repository leaves to their own revisions.
	Except []string `json:"except,omitempty"`
}

// Covers reports whether a namespace is in the scope. "" stands for the objects that have no namespace.
func (s Scope) Covers(namespace string) bool {
	return (s.Only == "" || namespace == s.Only) && !slices.Contains(s.Except, namespace)
}

// Within returns a copy of the baseline that expects nothing in the namespaces outside a scope.
func (b Baseline) Within(scope Scope) Baseline {
	isOutside := func(e Expectation) bool { return e.Namespace != "" && !scope.Covers(e.Namespace) }
	if b.Scope = scope; slices.ContainsFunc(b.Expected, isOutside) {
		b.Expected = slices.DeleteFunc(slices.Clone(b.Expected), isOutside)
	}
	return b
}

// Expectation returns the zero value for a subject that the commits do not affect.
func (b *Baseline) Expectation(subject Subject) Expectation {
	for _, e := range b.Expected {
		if e.Subject == subject {
			return e
		}
	}
	return Expectation{}
}

// MaxBaseline limits each list of a Baseline, because it is stored.
const MaxBaseline = 200

// Subject is an object, or a part of one, whose health is checked. It is the stored form of a health.Ref.
// +k8s:deepcopy-gen=false
type Subject struct {
	Kind      string `json:"kind"`
	Namespace string `json:"namespace,omitempty"`
	Name      string `json:"name,omitempty"`
	Host      string `json:"host,omitempty"`
	Part      string `json:"part,omitempty"`
}

// Expectation is a subject that a commit affects, and how it worked before that commit.
// +k8s:deepcopy-gen=false
type Expectation struct {
	Subject
	Lines   []string `json:"lines,omitempty"`   // the changes that affect it, as path:line
	New     bool     `json:"new,omitempty"`     // it did not exist, or did not work
	Ports   []int32  `json:"ports,omitempty"`   // the ports of a Service that accepted connections
	Exposed bool     `json:"exposed,omitempty"` // a LoadBalancer had its ports or its address
	Opened  []int32  `json:"opened,omitempty"`  // the ports on which the Pods of a workload listened
	Uses    []string `json:"uses,omitempty"`    // the Services that a workload could reach, as namespace/name

	// Revision is the earlier revision that has changed the subject, or "" if this one has.
	Revision string `json:"revision,omitempty"`
	// StartSeconds is how long a Pod of a workload took to become ready and to open its ports.
	StartSeconds int `json:"startSeconds,omitempty"`
}

// SubjectOf returns the Subject of a whole object.
func SubjectOf(o Object) Subject {
	return Subject{Kind: KindOf(o).Kind, Namespace: o.GetNamespace(), Name: o.GetName()}
}

// IsLongRunning reports whether the subject is a workload or a Pod that is meant to keep running.
func (s Subject) IsLongRunning() bool { return s.Part == "" && longRunningKinds()[s.Kind] }

var longRunningKinds = sync.OnceValue(func() map[string]bool {
	names := map[string]bool{"Pod": true}
	for _, kind := range Workloads() {
		names[kind.Kind] = kind.Kind != "Job" && kind.Kind != "CronJob"
	}
	return names
})

// BaselineID returns the name of an object in a Baseline, such as "Deployment shop/web".
func BaselineID(o Object) string { return KindOf(o).Kind + " " + o.GetNamespace() + "/" + o.GetName() }

// Baseline returns what SetBaseline has recorded. An unreadable one is empty, so the next revision inherits no excuse.
func (r *Revision) Baseline() Baseline { return BaselineRecord.OrZero(r) }

// BaselineCache remembers the baseline that it has decoded last for each repository. The zero value is ready to use.
// It is not safe for concurrent use.
// +k8s:deepcopy-gen=false
type BaselineCache struct{ bySubmodule map[string]decodedBaseline }

// +k8s:deepcopy-gen=false
type decodedBaseline struct {
	encoded  string
	baseline Baseline
	err      error
}

// Get is like BaselineRecord.Get, but the result is shared and must not be modified. c may be nil.
func (c *BaselineCache) Get(r *Revision) (Baseline, error) {
	if c == nil {
		return BaselineRecord.Get(r)
	}
	last := c.bySubmodule[r.Spec.Submodule]
	if encoded := r.Annotations[BaselineRecord.Key]; encoded != last.encoded {
		if c.bySubmodule == nil || len(c.bySubmodule) > MaxFollowed+1 {
			c.bySubmodule = map[string]decodedBaseline{}
		}
		last.encoded = encoded
		last.baseline, last.err = BaselineRecord.Decode(encoded)
		c.bySubmodule[r.Spec.Submodule] = last
	}
	return last.baseline, last.err
}

// SetBaseline records the baseline. r must be a deep copy.
func (r *Revision) SetBaseline(b Baseline) {
	if reflect.ValueOf(b).IsZero() {
		BaselineRecord.Delete(r)
		return
	}
	BaselineRecord.Set(r, b)
}
