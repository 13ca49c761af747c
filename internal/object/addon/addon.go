// Package addon describes the foreign tools whose kinds Mainstay implements, such as cert-manager. Each tool has a
// folder below this one. Its API package holds the types and their Kinds, and the folder's own package holds what the
// loader does with them. Start at Kind.
package addon

import (
	"cmp"

	apimeta "k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
)

//go:generate -command deepcopy-gen go run k8s.io/code-generator/cmd/deepcopy-gen@v0.37.4
//go:generate deepcopy-gen --output-file zz_generated.deepcopy.go --go-header-file ../../../hack/boilerplate.txt .

// Object is the same as object.Object. That package lists the kinds of all tools, so it cannot be imported here.
type Object interface {
	metav1.Object
	runtime.Object
}

// Tool is what the kinds of one tool have in common. A repository may also declare their CustomResourceDefinitions.
// An object that Mainstay cannot act on is then a custom resource, and its problems are only notes.
type Tool struct {
	Version schema.GroupVersion
	// OtherVersions have the same fields as Version. Their objects are stored in Version.
	OtherVersions []schema.GroupVersion
	Categories    []string // for kubectl
	Since         int      // the storage format level that added the kinds
	// Fields lists the supported fields, in the format of internal/object/kube/fields.txt.
	Fields string
	// OtherFields are the names of the tool's fields that Mainstay's types lack. They are reported as unsupported, and
	// not as misspelled.
	OtherFields []string
}

// Kind is one kind of a tool.
type Kind struct {
	*Tool
	Name          string
	Resource      string // plural and lower case
	ShortNames    []string
	ClusterScoped bool
	Referable     bool // other objects refer to it by name
	New           func() Object

	Default  func(Object)             // may be nil
	Validate func(*Validator, Object) // checks all but the metadata; may be nil
	// RequiredLevel returns the storage format level that the fields of an object need. It may be nil.
	RequiredLevel func(Object) int
	// SecretName lists the fields that name the Secret that an object creates. The first one that is set counts.
	SecretName []string

	Columns []Column // those after the name
	// Cells returns a value for each column. A metav1.Time is shown as an age.
	Cells func(Object) []any
}

// Column is a column of the table that kubectl shows.
type Column struct {
	Name, Description string
	Wide              bool // only -o wide shows it
	Live              bool // it shows the status, so a manifest does not determine it
}

// AgeColumn shows the creation time.
var AgeColumn = Column{Name: "Age", Description: "Time since the object was created.", Live: true}

// ConditionReady is the type of the condition that says whether an object works.
const ConditionReady = "Ready"

// Condition returns the condition of a type. It is empty if there is none.
func Condition(all []metav1.Condition, conditionType string) metav1.Condition {
	if c := apimeta.FindStatusCondition(all, conditionType); c != nil {
		return *c
	}
	return metav1.Condition{}
}

// StatusCell returns the status of a condition for a table.
func StatusCell(c metav1.Condition) string { return string(cmp.Or(c.Status, metav1.ConditionUnknown)) }

// SecretTemplateMetadata holds the labels and annotations of a Secret that an object creates.
// +k8s:deepcopy-gen=true
type SecretTemplateMetadata struct {
	Labels      map[string]string `json:"labels,omitempty"`
	Annotations map[string]string `json:"annotations,omitempty"`
}
