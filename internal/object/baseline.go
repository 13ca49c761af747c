package object

// baselineAnnotation of a Revision holds its Baseline. It is an annotation, so that servers of every version preserve
// it.
const baselineAnnotation = "mainstay.dev/baseline"

// Baseline lists the workloads and Pods that were already unavailable when a revision became active, by BaselineID.
// +k8s:deepcopy-gen=false
type Baseline struct {
	// Unaffected lists those that no commit since the last converged revision has affected. The revision does not wait
	// for them.
	Unaffected []string `json:"unaffected,omitempty"`
	// Retried lists those that had missed their deadline, and that the commit may repair. They get a new deadline.
	Retried []string `json:"retried,omitempty"`
}

// BaselineID returns the name of an object in a Baseline, such as "Deployment shop/web".
func BaselineID(o Object) string { return KindOf(o).Kind + " " + o.GetNamespace() + "/" + o.GetName() }

// Baseline returns what SetBaseline has recorded.
func (r *Revision) Baseline() Baseline {
	b, _ := DecodeAnnotation[Baseline](r, baselineAnnotation)
	return b
}

// SetBaseline records what was already unavailable when the revision became active. r must be a deep copy.
func (r *Revision) SetBaseline(b Baseline) {
	if len(b.Unaffected)+len(b.Retried) == 0 {
		delete(r.Annotations, baselineAnnotation)
		return
	}
	EncodeAnnotation(r, baselineAnnotation, b)
}
