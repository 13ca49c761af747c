package object

import metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

// SignOut lists the web UI sessions that one user has ended. Servers do not store sessions, so they need this list to
// reject them. It is cluster-scoped and named by a hash of the user's name. The API does not serve it, and no
// repository declares one.
// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object
type SignOut struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata,omitempty"`

	Spec SignOutSpec `json:"spec"`
}

// SignOutSpec says which of a user's sessions have ended.
type SignOutSpec struct {
	Sessions []EndedSession `json:"sessions,omitempty"` // sorted by Started
	// StartedUntil ends every session that started at or before this time. It is set when Sessions overflows.
	StartedUntil metav1.Time `json:"startedUntil,omitzero"`
	// Expires is when all of these sessions would have expired anyway.
	Expires metav1.Time `json:"expires"`
}

// EndedSession is a session that its user has signed out of.
type EndedSession struct {
	ID      string      `json:"id"`
	Started metav1.Time `json:"started"`
}
