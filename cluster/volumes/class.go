// Package volumes decides which PersistentVolume a claim gets, and records the binding in transactions of the scheduler
// and the controllers. Nodes delete data, and only when controllers/volume requests it. Start at ReservedVolume.
package volumes

import (
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// DefaultClass returns the class name for claims that specify no class. That is the newest class that Git declares as
// default, or else provision.DefaultStorageClass.
func DefaultClass(r state.Reader) string {
	var newest *storagev1.StorageClass
	for class := range state.List[*storagev1.StorageClass](r, "") {
		if class.Name == provision.DefaultStorageClass || !provision.IsDefaultClass(class) {
			continue
		}
		if newest == nil || newest.CreationTimestamp.Before(&class.CreationTimestamp) {
			newest = class
		}
	}
	if newest == nil {
		return provision.DefaultStorageClass
	}
	return newest.Name
}

// Class returns the StorageClass for a name, after applying the aliases in the Cluster's spec.storageClasses. It
// returns false if the class is not declared. The empty name yields a class without a provisioner, whose volumes must
// be declared individually.
func Class(r state.Reader, name string) (*storagev1.StorageClass, bool) {
	if name == "" {
		return &storagev1.StorageClass{Provisioner: provision.NoProvisioner}, true
	}
	if cluster := tables.Cluster(r); cluster != nil && cluster.Spec.StorageClasses[name] != "" {
		name = cluster.Spec.StorageClasses[name]
	}
	if class, ok := state.Get[*storagev1.StorageClass](r, state.Key{Name: name}); ok {
		return class, true
	}
	if name == provision.DefaultStorageClass {
		return provision.LocalClass(), true
	}
	return nil, false
}

// className returns the class of a claim. It is the default class if the claim names none.
func className(r state.Reader, claim *corev1.PersistentVolumeClaim) string {
	if name, hasClass := provision.ClaimClass(claim); hasClass {
		return name
	}
	return DefaultClass(r)
}

// ClassOf returns the class of a claim as Class does, and its name. A class name that appears only on declared volumes
// yields a class without a provisioner.
func ClassOf(r state.Reader, claim *corev1.PersistentVolumeClaim) (*storagev1.StorageClass, string, bool) {
	name := className(r, claim)
	if class, ok := Class(r, name); ok {
		return class, name, true
	}
	for volume := range state.List[*corev1.PersistentVolume](r, "") {
		if provision.VolumeClass(volume) == name && !provision.IsProvisionedVolume(volume) {
			return &storagev1.StorageClass{Provisioner: provision.NoProvisioner}, name, true
		}
	}
	return nil, name, false
}

// BindsImmediately reports whether a claim gets its volume before any Pod uses it. Node-local volumes always wait for a
// Pod, whatever their class says, because the right node is unknown until then.
func BindsImmediately(class *storagev1.StorageClass) bool {
	mode := ptr.Deref(class.VolumeBindingMode, storagev1.VolumeBindingImmediate)
	return mode == storagev1.VolumeBindingImmediate && !isNodeLocal(class)
}

// isNodeLocal reports whether a volume of the class can be mounted only on the node that created it. Volume plugins are
// assumed to share their volumes; the engine's built-in driver shares only network file systems.
func isNodeLocal(class *storagev1.StorageClass) bool {
	switch provision.Provisioner(class.Provisioner) {
	case provision.LocalVolumes:
		return true
	case provision.DockerVolumes:
		return hasBuiltInDriver(class.Parameters) && !hasNetworkFileSystem(class.Parameters)
	}
	return false
}

// IsNetworkShare reports whether a volume only mounts a share, so that no node has any of its data. A plugin may keep
// data on the node, and finds it by the volume's name, which only nodes remember after a rebuild.
func IsNetworkShare(volume *corev1.PersistentVolume) bool {
	csi := volume.Spec.CSI
	return csi != nil && csi.Driver == provision.DockerVolumes &&
		hasBuiltInDriver(csi.VolumeAttributes) && hasNetworkFileSystem(csi.VolumeAttributes)
}

func hasBuiltInDriver(parameters map[string]string) bool {
	return parameters["driver"] == "" || parameters["driver"] == "local"
}

// networkFileSystems lists the remote file system types that the engine's built-in driver can mount.
var networkFileSystems = []string{"nfs", "nfs4", "cifs", "smb3", "ceph", "glusterfs"}

func hasNetworkFileSystem(parameters map[string]string) bool {
	return slices.Contains(networkFileSystems, strings.ToLower(parameters["type"]))
}

// CanProvision reports whether Mainstay provisions volumes of the class.
func CanProvision(class *storagev1.StorageClass) bool {
	provisioner := provision.Provisioner(class.Provisioner)
	return provisioner == provision.LocalVolumes || provisioner == provision.DockerVolumes
}

// AllowsNode reports whether the class lets its volumes be on a node.
func AllowsNode(class *storagev1.StorageClass, node *corev1.Node) bool {
	if len(class.AllowedTopologies) == 0 {
		return true
	}
	return slices.ContainsFunc(class.AllowedTopologies, func(term corev1.TopologySelectorTerm) bool {
		return !slices.ContainsFunc(term.MatchLabelExpressions, func(e corev1.TopologySelectorLabelRequirement) bool {
			return !slices.Contains(e.Values, node.Labels[e.Key])
		})
	})
}
