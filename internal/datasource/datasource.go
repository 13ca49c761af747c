// Package datasource reads the dataSource and the dataSourceRef of a claim. Start at Of.
package datasource

import (
	"cmp"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// Ref is where a claim gets its first data from.
type Ref struct {
	Field           string // dataSource or dataSourceRef
	Group, Kind     string
	Namespace, Name string
}

// Of returns the source of a claim in a namespace. It is the zero Source if the claim has none.
func Of(namespace string, spec *corev1.PersistentVolumeClaimSpec) Ref {
	if ref := spec.DataSourceRef; ref != nil {
		namespace = cmp.Or(ptr.Deref(ref.Namespace, ""), namespace)
		return Ref{"dataSourceRef", ptr.Deref(ref.APIGroup, ""), ref.Kind, namespace, ref.Name}
	}
	if ref := spec.DataSource; ref != nil {
		return Ref{"dataSource", ptr.Deref(ref.APIGroup, ""), ref.Kind, namespace, ref.Name}
	}
	return Ref{}
}

// IsClaim reports whether the source is the volume of a claim.
func (s Ref) IsClaim() bool { return s.Group == "" && s.Kind == "PersistentVolumeClaim" }

// IsBackup reports whether the source is the newest backup of a claim.
func (s Ref) IsBackup() bool { return s.Group == object.GroupVersion.Group && s.Kind == "Backup" }

// IsOperatorRestore reports whether the source is a backup operator's way to restore a claim's own backup. Every claim
// does that anyway.
func (s Ref) IsOperatorRestore() bool {
	switch s.Group {
	case "volsync.backube":
		return s.Kind == "ReplicationDestination"
	case "kopiur.home-operations.com", "k8up.io", "velero.io":
		return s.Kind == "Restore"
	}
	return false
}

// HasData reports whether a claim with this source must not start empty.
func (s Ref) HasData() bool { return s.IsClaim() || s.IsBackup() }

// String returns the source as namespace/name.
func (s Ref) String() string { return s.Namespace + "/" + s.Name }
