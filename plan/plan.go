// Package plan computes what to write so that the cluster matches what a repository declares: Compute compares, Apply
// writes, and Describe lists the changes. The package is pure: it reads a snapshot and writes only to the transaction
// it is given. It never decides when to apply a plan. Start at Compute.
package plan

import (
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// Desired is one object as a repository declares it.
type Desired struct {
	Object   object.Object // the object with defaults applied; never modified
	Kind     object.Kind
	Declared []byte // the manifest as JSON, without defaults
	Keys     string // see object.SourceSpec
	Path     string
	Line     int
	// Position returns where a field is set, so that problems can give the location. The location may be in a file
	// other than Path. If Position is nil, problems use Path and Line.
	Position func(field string) (path string, line, column int)
	// ComposeKey returns the key that a field comes from. It is nil unless the object is generated from a Compose file.
	ComposeKey func(field string) string
	// NotCompared means that an existing live object is neither compared nor changed. It is set for Secrets. Otherwise
	// a caller who may not read a Secret could declare a guess of its value, and learn from the plan whether the guess
	// is correct.
	NotCompared bool
	// Encrypted lists the fields that are encrypted in Git. No plan shows their values. See MaskEncrypted.
	Encrypted []object.EncryptedField
	// Generated identifies the values in the object that a chart has generated. See source.Document.
	Generated map[string]string
	Kept      []string     // the entries that Helm would not change; see source.Document
	Hidden    HiddenValues // see KeepUnrendered
	// Protection is that of the application that declares the object.
	Protection object.Protection
	// BuildFiles are the files in which an ImageBuild differs from the live one. It is nil if they are not known.
	BuildFiles []string

	public          []byte        // Declared as it was loaded, if MaskSecrets has replaced it
	hasPlaceholders bool          // some values are unknown, and are assumed to change
	withOldValues   object.Object // Object if those values do not change; nil if there are no old values
	isIncomparable  bool          // the live Pod has secret values that Object must not be compared with
}

// isManifest reports whether the object is known to come from a manifest. A recorded declaration does not tell.
func (d *Desired) isManifest() bool { return d.Position != nil && d.ComposeKey == nil }

// Rules are the defaults and checks that an API server would apply. Package object/kube implements them.
type Rules struct {
	Default        func(obj object.Object)
	ValidateUpdate func(obj, old object.Object) field.ErrorList
	Message        func(kind string, err *field.Error) string
}

// Action is what a plan does to one declared object.
type Action string

// The actions.
const (
	Create Action = "create"
	Update Action = "update"
	// Replace is for a Pod whose spec changes in a way that cannot be applied in place. The Pod is stopped once the new
	// images are on its node, and then created again. Replace is also used for a Job that runs again.
	Replace Action = "replace"
	Delete  Action = "delete"
	Record  Action = "record" // the object stays as it is; only its Source changes
)

// Change is one step of a plan.
type Change struct {
	Action Action
	Kind   object.Kind
	Key    state.Key
	Before object.Object  // the live object; nil if there is none
	After  object.Object  // the object afterwards; nil for Delete and Record
	Source *object.Source // the new Source; nil if it does not change, or if Undeclared is set

	OldSource  *object.Source // nil if the object was not declared before
	Undeclared bool           // the repository no longer declares the object, so OldSource is deleted

	// Immutable are the immutable fields that an Update changes. It needs the trailer ReplaceObjects.
	Immutable []string

	isNewRun      bool     // a Job is deleted and created again; Before is its previous declaration
	awaitsRun     bool     // the Job that it replaces is still running
	mayBeRejected bool     // the change is held or invalid if the values behind its placeholders have changed
	desired       *Desired // nil if the object's own declaration does not cause the change
}

// Plan lists the changes of one commit, in the order in which they are written. Callers must not modify a Plan or its
// objects.
type Plan struct {
	Changes []Change
	Counts  Counts

	desired   []Desired
	scope     object.Scope      // what the plan may change
	transfers []transferRequest // see RequestTransfers
	intent    Intent
	kept      []*corev1.PersistentVolume // the volumes whose deletion is cancelled
	stopped   map[string][]*corev1.Pod   // by the value of their StopJob trailer
	progress  state.Reader               // see UseProgressOf; nil for the state that the plan is applied to
}

// Empty reports whether applying the plan writes nothing.
func (p *Plan) Empty() bool { return len(p.Changes)+len(p.transfers)+len(p.kept) == 0 }
