package object

import metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

// RevisionPlan records what a commit did or, if it is held, what it would do. It has the name of the commit's Revision.
// It describes objects of all namespaces, so the API does not serve it: the web UI gets only the parts that the user
// may read.
// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object
type RevisionPlan struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata,omitempty"`

	Spec   RevisionPlanSpec   `json:"spec"`
	Status RevisionPlanStatus `json:"status,omitempty"`
}

// RevisionPlanSpec is written together with the Revision. Only a rollback changes it.
type RevisionPlanSpec struct {
	Sequence int64  `json:"sequence"` // the Revision's Spec.Sequence when the plan was recorded
	Objects  []byte `json:"objects"`  // from effect.RecordObjects
	// Failure is set once the commit has been rolled back. It needs SafeguardsLevel.
	Failure *Failure `json:"failure,omitempty"`
}

// Failure identifies the declarations with which a commit has failed.
type Failure struct {
	Objects []Subject `json:"objects"` // those that have failed, and what they depend on
	// Digest covers their declarations. It must not leave the servers, because it allows guesses at a Secret's values.
	Digest string `json:"digest"`
}

// RevisionPlanStatus is written once the commit has been simulated.
type RevisionPlanStatus struct {
	Effect []byte `json:"effect,omitempty"` // from effect.Record
}
