package object

import (
	"fmt"
	"strconv"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// Source records where an object is declared and how. A Source has the object's namespace and the name
// <resource>.<name> (see SourceName). It exists as long as the repository declares the object.
// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object
type Source struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata,omitempty"`

	Spec SourceSpec `json:"spec"`
}

// SourceSpec is one declaration.
type SourceSpec struct {
	APIVersion string `json:"apiVersion"`
	Kind       string `json:"kind"`
	Name       string `json:"name"`
	Commit     string `json:"commit"` // the commit that last changed the object, full hash
	Author     string `json:"author"`
	Path       string `json:"path"`
	Line       int    `json:"line"`
	// Declared is the object exactly as the repository declares it, as JSON, without defaults: the "last applied"
	// configuration of a three-way merge.
	Declared []byte `json:"declared,omitempty"`
	// Keys is set for the Inventory of a Compose project. It is what the project's files set, which plans compare: a
	// composeview.Keys, as JSON.
	Keys string `json:"keys,omitempty"`

	// The remaining fields need SafeguardsLevel.

	// Images are the digests that a workload's Pod templates have run. The template that ran last comes first.
	Images []TemplateImages `json:"images,omitempty"`
	// PinsImages means that new Pods get those digests. A commit sets it when it changes the workload (P17).
	PinsImages bool `json:"pinsImages,omitempty"`
}

// ComposeKeysLevel added SourceSpec.Keys.
const ComposeKeysLevel = 7

// LastGood holds an object as the last converged revision declared it, if later revisions differ. It has the
// namespace, name and annotations of the object's Source. Its spec is empty if that revision did not declare the
// object. It never leaves the servers, because it may hold a Secret.
// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object
type LastGood struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata,omitempty"`

	Spec SourceSpec `json:"spec"`
}

// SourceName returns the name of the Source of an object of kind k.
func SourceName(k Kind, name string) string {
	if k.Custom {
		return SourceName(KindFor[*CustomObject](), k.StoredName(name))
	}
	return k.Resource + "." + name
}

// changedAtAnnotation on a Source holds the object's path:line in Spec.Commit, if the object has moved since.
const changedAtAnnotation = "mainstay.dev/changed-at"

// ChangedAt returns where the object is in Spec.Commit, the commit that last changed it. Spec.Path and Spec.Line
// are where it is declared now.
func (s *Source) ChangedAt() (path string, line int) {
	at := s.Annotations[changedAtAnnotation]
	colon := strings.LastIndexByte(at, ':')
	if colon < 0 {
		return s.Spec.Path, s.Spec.Line
	}
	line, err := strconv.Atoi(at[colon+1:])
	if err != nil {
		return s.Spec.Path, s.Spec.Line
	}
	return at[:colon], line
}

// Move records that the object is now declared elsewhere, although nothing in it has changed.
func (s *Source) Move(path string, line int) {
	changedPath, changedLine := s.ChangedAt()
	s.Spec.Path, s.Spec.Line = path, line
	if changedPath == path && changedLine == line {
		delete(s.Annotations, changedAtAnnotation)
		return
	}
	metav1.SetMetaDataAnnotation(&s.ObjectMeta, changedAtAnnotation, fmt.Sprintf("%s:%d", changedPath, changedLine))
}

// Change replaces the spec after a commit has changed the object.
func (s *Source) Change(to SourceSpec) {
	to.Images = s.Spec.Images
	s.Spec = to
	delete(s.Annotations, changedAtAnnotation)
}
