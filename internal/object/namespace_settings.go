package object

import (
	"cmp"

	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// NamespaceSettings say how a namespace differs from production, whose settings are the zero value.
// +k8s:deepcopy-gen=false
type NamespaceSettings struct {
	// Temporary means that no Revision declares the namespace. So no commit prunes it or waits for it, no rollback
	// needs its images, and a rebuild deletes it. Commands find its objects only by their full names.
	Temporary bool
	// NoAlerts means that its problems raise no alert, and do not count for the cluster's health.
	NoAlerts bool
	// EphemeralVolumes have no backups, never come from an earlier claim, and are erased with their claims.
	EphemeralVolumes bool
	// LowPriority means that its Pods and Builds give way to all others.
	LowPriority bool
	// Untrusted means that its Pods and Builds reach only each other and the internet, and share no build cache.
	Untrusted bool
	// Certificate names the Secret in kube-system for the routes that have TLS, but name no certificate.
	Certificate string
	// LimitsField is the field of the Cluster that limits its memory and its volumes.
	LimitsField string
	// Commit is the one that a temporary namespace runs, or "". SettingsOf does not know it.
	Commit string
}

// SettingsOf returns the settings of an object's namespace. They follow from a label of the object, because nodes keep
// labels: the settings must also hold in a rebuild, before the store knows the namespace.
func SettingsOf(obj metav1.Object) NamespaceSettings {
	if obj.GetLabels()[PreviewLabel] == "" {
		return NamespaceSettings{}
	}
	return previewSettings()
}

// NamespaceSettings returns the settings of each namespace that is not production.
func (s *ClusterStatus) NamespaceSettings() map[string]NamespaceSettings {
	if len(s.Previews) == 0 {
		return nil
	}
	all := map[string]NamespaceSettings{}
	for _, p := range s.Previews {
		if p.Instance != "" {
			settings := previewSettings()
			settings.Commit = cmp.Or(p.Deployed, &DeployedPreview{}).Commit
			all[p.Namespace] = settings
		}
	}
	return all
}

func previewSettings() NamespaceSettings {
	return NamespaceSettings{
		Temporary:        true,
		NoAlerts:         true,
		EphemeralVolumes: true,
		LowPriority:      true,
		Untrusted:        true,
		Certificate:      PreviewCertificate,
		LimitsField:      "spec.previews",
	}
}

// MemoryIn returns the memory of a namespace that has a LimitsField.
func (s *ClusterSpec) MemoryIn(namespace string) resource.Quantity {
	return *s.Previews.Of(namespace).WithDefaults().Memory
}

// VolumeSizeIn returns the size of each volume in a namespace that has a LimitsField.
func (s *ClusterSpec) VolumeSizeIn(namespace string) resource.Quantity {
	return *s.Previews.Of(namespace).WithDefaults().VolumeSize
}
