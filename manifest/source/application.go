package source

import (
	"context"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// Expander finds out what an object of Flux or Argo CD deploys.
type Expander interface {
	// Expands reports whether objects of a kind are passed to Expand.
	Expands(group, kind string) bool
	// Expand returns the applications that an object declares. It fetches nothing, unless it cannot name them
	// otherwise. It is called again whenever something that it, or a Build, has looked up in scope has changed. So a
	// missing object is simply a problem. It is called concurrently. The error may be Problems.
	Expand(ctx context.Context, scope *Scope, o *Object) ([]*Application, error)
}

// Application is what one HelmRelease, Flux Kustomization, Argo CD Application or Compose project deploys.
type Application struct {
	ID
	// Object is the object that declares it, such as the ApplicationSet that generates it. Object.Owner is its parent.
	Object *Object
	// Artifacts say where its manifests come from, as far as that is known without fetching.
	Artifacts       []Artifact
	TargetNamespace string // "" if it has none
	Keys            string // the composeview.Keys of a Compose project, as JSON
	CreateNamespace bool   // TargetNamespace is created unless something declares it
	// Submodule is the path of the followed submodule that a project comes from, or "".
	Submodule string
	// IsPreview means that Submodule holds a pull request.
	IsPreview bool
	// DisabledBuilds has the images that the services of a project's other profiles would build, by service.
	DisabledBuilds map[string]string
	// VariableFiles are a project's env files, relative to the repository's root. Some may not exist.
	VariableFiles []string
	// Mounted has the files and directories that each container of a project mounts, from the repository's root.
	Mounted map[string][]string
	// DependsOn lists the applications whose workloads must have rolled out before its new Pods start.
	DependsOn []Dependency
	// NoWait means that its hooks and dependents do not wait for its workloads, as with Flux's disableWait.
	NoWait bool
	// Limit restricts its objects, as a tenant's service account or project does. See EffectiveLimit.
	Limit *Limit
	// Notes are shown unless the application is skipped. Equal causes share one note.
	Notes []Note
	// Problems reject the tree unless the application is skipped. It is still rendered, so an upgrade can waive them.
	Problems []object.Problem
	// KeptOnPrune and KeptOnRemoval hold the commits that delete its objects. See object.Protection.
	KeptOnPrune, KeptOnRemoval string
	// Build fetches what is needed, and returns the units to render. It is not called if the application is skipped.
	// Its scope is that of Expand. The error may be Problems.
	Build func(ctx context.Context) ([]Unit, error)

	// The loader sets the remaining fields.

	Skipped  *object.Problem // the note that says why it is left out, or nil
	Releases []Release       // the charts that it has rendered
	Found    []Found         // what its chart has looked up; Build is called again when that changes
	NeedsKey bool            // one of them generates values
	// Digest is set if it has hidden values; see Output.Hidden. It is a digest of their ciphertext, a colon, and a
	// digest of all other inputs.
	Digest string
}

// IsProject reports whether the application is a Compose project. a may be nil.
func (a *Application) IsProject() bool { return a != nil && a.Kind == object.ComposeKind }

// IsFollowed reports whether the application is the project of a submodule in spec.follow. a may be nil.
func (a *Application) IsFollowed() bool { return a != nil && a.Submodule != "" }

// Repository returns the name of the application's followed submodule, or "". a may be nil.
func (a *Application) Repository() string {
	if a == nil {
		return ""
	}
	return a.Submodule[strings.LastIndex(a.Submodule, "/")+1:]
}

// Protection returns when a deletion of the application's objects needs confirmation. a may be nil.
func (a *Application) Protection() object.Protection {
	if a == nil || a.KeptOnPrune == "" && a.KeptOnRemoval == "" {
		return object.Protection{}
	}
	return object.Protection{Application: a.ID.String(), Prune: a.KeptOnPrune, Removal: a.KeptOnRemoval}
}

// Artifact is a chart or a directory.
type Artifact struct {
	URL     string // of a Helm repository, an OCI artifact or a Git repository; "" for the loaded repository
	Path    string // a directory in that repository
	Chart   string // the name of a chart, if known
	Version string // as declared: a version, a range, a branch, a tag or a digest
}

// Dependency is an application that another one waits for.
type Dependency struct {
	ID
	At Place
}

// Release is a rendered chart.
type Release struct {
	Namespace, Name            string
	Chart, Version, AppVersion string
}
