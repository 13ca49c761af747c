package object

import metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

// RepositoryNearlyFull is a condition of a Cluster. It is True while the repository hosted by the cluster is
// close to its size limit.
const RepositoryNearlyFull = "RepositoryNearlyFull"

// GitReference is a branch or a tag of the Git repository hosted by the cluster, or that repository's HEAD. It is
// cluster-scoped and has Git's own name, such as refs/heads/main. Only Git clients can read it: the API does not serve
// it.
// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object
type GitReference struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata,omitempty"`

	Spec GitReferenceSpec `json:"spec"`
}

// GitReferenceSpec says what a reference points to: either a Git object (Hash) or, for a symbolic ref such as HEAD,
// another reference (Target).
type GitReferenceSpec struct {
	Hash   string `json:"hash,omitempty"`
	Target string `json:"target,omitempty"`
}

// GitPack is one part of a pack in the cluster's own repository. Packs are split because they may exceed the store's
// limit for an object. A GitPack is cluster-scoped, named <pack>-<part number>, and immutable. Since format level 6,
// the base of a delta may be in a pack whose name sorts earlier.
// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object
type GitPack struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata,omitempty"`

	Spec GitPackSpec `json:"spec"`
}

// GitPackSpec holds the bytes of the part.
type GitPackSpec struct {
	Data []byte `json:"data"`
}
