package object

import metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

// GitReference is a branch or a tag of the Git repository that a cluster keeps itself, or its HEAD. It is
// cluster-scoped and has Git's own name, such as refs/heads/main. Only git can read it: the API does not serve it.
// +k8s:deepcopy-gen=true
// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object
type GitReference struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata,omitempty"`

	Spec GitReferenceSpec `json:"spec"`
}

// GitReferenceSpec says what a reference points to: either an object or, as HEAD does, another reference.
// +k8s:deepcopy-gen=true
type GitReferenceSpec struct {
	Hash   string `json:"hash,omitempty"`
	Target string `json:"target,omitempty"`
}

// GitPack is one part of a pack in the cluster's own repository. Packs are split because they may exceed the store's
// limit for an object. A GitPack is cluster-scoped, named <pack>-<part number>, and immutable.
// +k8s:deepcopy-gen=true
// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object
type GitPack struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata,omitempty"`

	Spec GitPackSpec `json:"spec"`
}

// GitPackSpec holds the bytes of the part.
// +k8s:deepcopy-gen=true
type GitPackSpec struct {
	Data []byte `json:"data"`
}
