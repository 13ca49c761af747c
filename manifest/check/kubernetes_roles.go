package check

import (
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/cluster/roles"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
)

// kubernetesRoles are the ClusterRoles of Kubernetes' own components, without the prefix "system:".
const kubernetesRoles = `heapster kube-aggregator kube-controller-manager kube-dns kube-scheduler kubelet-api-admin node
node-bootstrapper node-problem-detector node-proxier persistent-volume-provisioner public-info-viewer
service-account-issuer-discovery volume-scheduler`

// isKubernetesRole reports whether a role is one of Kubernetes' default roles. Charts bind such roles without declaring
// them.
func isKubernetesRole(id decode.Identity) bool {
	name, isSystem := strings.CutPrefix(id.Name, "system:")
	isControllerRole := isSystem && strings.HasPrefix(name, "controller:")
	if id.Kind == "Role" {
		isLeaderLockRole := isSystem && strings.HasPrefix(name, ":leader-locking-kube-")
		return id.Namespace == metav1.NamespaceSystem &&
			(isControllerRole || isLeaderLockRole || id.Name == "extension-apiserver-authentication-reader")
	}
	isKnown := strings.HasPrefix(name, "certificates.k8s.io:") || slices.Contains(strings.Fields(kubernetesRoles), name)
	return isControllerRole || isSystem && isKnown
}

// bindingNotes returns a note for each binding to a default Kubernetes role that Mainstay does not have.
func bindingNotes(c *manifest.Compilation) []object.Problem {
	var found manifest.NoteGroups
	for _, d := range c.All {
		ref, _ := manifest.BindingOf(d.Object)
		if ref.Name == "" {
			continue
		}
		id := roleIdentity(d, ref)
		if _, declared := c.ByID[id]; !declared && isKubernetesRole(id) && !roles.IsBuiltIn(id.Kind, id.Name) {
			found.AddField(object.CodeNoEffect, d, "roleRef.name",
				"grants nothing: "+id.Kind+" "+id.String()+" belongs to a component of "+
					"Kubernetes that Mainstay does not have; declare the role if the program needs it")
		}
	}
	return found.Notes()
}
