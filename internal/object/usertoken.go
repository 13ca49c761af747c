package object

import metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

// UserToken authenticates a user. It is cluster-scoped and named by the public part of the token. The API does not
// serve it, and no repository declares one. It never changes: revoking it deletes it.
// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object
type UserToken struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata,omitempty"`

	Spec UserTokenSpec `json:"spec"`
}

// UserTokenSpec identifies the token's user, and holds the token's hash and expiry time.
type UserTokenSpec struct {
	User    string      `json:"user"`
	Groups  []string    `json:"groups,omitempty"`
	Hash    []byte      `json:"hash"` // SHA-256 of the whole token
	Expires metav1.Time `json:"expires"`
}
