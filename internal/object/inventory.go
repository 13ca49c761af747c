package object

import (
	"cmp"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/display"
)

// ApplicationsLevel added Inventories, and BeforeAnnotation on other workloads than Jobs.
const ApplicationsLevel = 6

// Inventory records what one application deploys, and in which order. An application is a HelmRelease, a Flux
// Kustomization, an Argo CD Application, or a chart of a kustomization. The loader derives Inventories from a commit,
// so they are planned and rolled back like declared objects. InventoryName returns the name.
// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object
type Inventory struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata,omitempty"`

	Spec InventorySpec `json:"spec"`
}

// InventorySpec describes an application. Other Inventories are named as namespace/name.
type InventorySpec struct {
	Group     string   `json:"group,omitempty"` // of Kind; "" for a chart of a kustomization
	Kind      string   `json:"kind"`
	Name      string   `json:"name"`
	Parent    string   `json:"parent,omitempty"`    // the application that declares this one
	Wave      int      `json:"wave,omitempty"`      // its sync wave within the parent
	DependsOn []string `json:"dependsOn,omitempty"` // the applications that roll out before its new Pods start
	// NoWait means that nothing waits for its workloads, except for those that are hooks.
	NoWait    bool           `json:"noWait,omitempty"`
	Skipped   string         `json:"skipped,omitempty"` // why it is not deployed
	Releases  []ChartRelease `json:"releases,omitempty"`
	Workloads []Member       `json:"workloads,omitempty"`
	Digest    string         `json:"digest,omitempty"` // identifies the remote inputs that it was rendered from
}

// ChartRelease is a rendered chart.
type ChartRelease struct {
	Namespace  string `json:"namespace"`
	Name       string `json:"name"`
	Chart      string `json:"chart,omitempty"`
	Version    string `json:"version,omitempty"`
	AppVersion string `json:"appVersion,omitempty"`
}

// Member is a workload or a Pod of an application.
type Member struct {
	Kind      string `json:"kind"`
	Namespace string `json:"namespace"`
	Name      string `json:"name"`
	Release   string `json:"release,omitempty"` // as namespace/name
	Stage     Stage  `json:"stage,omitzero"`
	Staged    bool   `json:"staged,omitempty"` // see Order
	// Hook means that it is a hook of its release. Stage then has its phase in an upgrade.
	Hook         bool  `json:"hook,omitempty"`
	InstallPhase Phase `json:"installPhase,omitempty"` // a hook's phase when the release is installed
}

// The values of InventorySpec.Kind that have special rules.
const (
	ArgoApplicationKind = "Application"
	ChartKind           = "Chart" // an entry in the helmCharts of a kustomization that belongs to no application
)

// InventoryName returns the name of an application's Inventory, such as helmrelease.db.
func InventoryName(kind, name string) string { return strings.ToLower(kind) + "." + name }

// Title names the application, as in "HelmRelease shop/db".
func (i *Inventory) Title() string { return i.Spec.Kind + " " + i.Namespace + "/" + i.Spec.Name }

// HasWaves reports whether sync waves order all of the application's workloads, and the applications that it declares.
func (s *InventorySpec) HasWaves() bool { return s.Kind == ArgoApplicationKind }

// Charts returns the charts, versions and app versions of the releases, each separated by commas.
func (s *InventorySpec) Charts() (charts, versions, appVersions string) {
	var columns [3][]string
	for _, r := range s.Releases {
		for i, text := range []string{r.Chart, r.Version, r.AppVersion} {
			columns[i] = append(columns[i], cmp.Or(display.Printable(text), "<none>"))
		}
	}
	return strings.Join(columns[0], ","), strings.Join(columns[1], ","), strings.Join(columns[2], ",")
}

// Precedes reports whether hooks and sync waves make b wait for a. Both are members of the application.
func (s *InventorySpec) Precedes(a, b *Member) bool {
	order := a.Stage.Compare(b.Stage)
	if a.Hook && b.Hook { // Helm runs hooks of equal weight by name
		order = cmp.Or(order, strings.Compare(a.Name, b.Name))
	}
	switch {
	case order >= 0 || !s.IsAwaited(a):
		return false
	case a.Hook || b.Hook:
		return a.Release == b.Release
	}
	return s.HasWaves() || (a.Staged || b.Staged) && a.Namespace == b.Namespace
}

// IsAwaited reports whether later workloads and applications wait for a member. Of its hooks, Helm waits only for Jobs.
func (s *InventorySpec) IsAwaited(m *Member) bool {
	if m.Hook {
		return m.Kind == "Job"
	}
	return !s.NoWait && slices.Contains(OrderedKinds(), m.Kind)
}
