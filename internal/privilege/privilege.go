// Package privilege lists the access to nodes and Secrets that an object has. Plans show this list, and the servers'
// minimum policy decides on each entry. Start at Of.
package privilege

import (
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	nodev1 "k8s.io/api/node/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	storagev1 "k8s.io/api/storage/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
)

// Class groups the privileges that the minimum policy treats alike.
type Class int

const (
	Host          Class = iota // a Pod is not isolated from its node; the default, which nothing can approve
	Share                      // the node mounts a network share for a Pod
	ExternalIP                 // a Service takes over an address
	DockerVolume               // a namespace uses Docker volumes that the cluster did not create
	DockerNetwork              // a namespace joins Docker networks that the cluster did not create
	Volume                     // a PersistentVolume exposes a host path or a share
	DriverOption               // a StorageClass passes options to a volume driver
	Runtime                    // a RuntimeClass selects another runtime
	Role                       // a role or a binding gives access through the API
	Build                      // a node runs the steps of a Dockerfile

	Classes // the number of classes
)

// Grant is a privilege that one version of an object has.
type Grant struct {
	Class   Class
	Message string
	Value   string // identifies the grant together with Message, but is never shown
	Broader string // the Message of a grant that includes this one, or ""
	Field   Path
	Quotes  Path // another field that Message quotes, or nil
}

// Path leads to a field, like object.EncryptedField.Path.
type Path []string

// To returns the path of a field below p.
func (p Path) To(steps ...string) Path { return slices.Concat(p, steps) }

// Item returns the path of an element of a list below p.
func (p Path) Item(list string, i int) Path { return p.To(list, strconv.Itoa(i)) }

// Of returns the privileges of an object, which may be nil.
func Of(obj object.Object) []Grant {
	switch o := obj.(type) {
	case nil:
		return nil
	case *corev1.Namespace:
		return append(classified(DockerVolume, takeoverGrants(o)), classified(DockerNetwork, networkGrants(o))...)
	case *corev1.PersistentVolume:
		return classified(Volume, volumeGrants(o))
	case *storagev1.StorageClass:
		return classified(DriverOption, classGrants(o))
	case *nodev1.RuntimeClass:
		return classified(Runtime, runtimeGrants(o))
	case *corev1.Service:
		return classified(ExternalIP, serviceGrants(o))
	case *rbacv1.Role:
		return classified(Role, ruleGrants(o.Rules))
	case *rbacv1.ClusterRole:
		return classified(Role, clusterRoleGrants(o))
	case *rbacv1.RoleBinding:
		return classified(Role, bindingGrants(o.RoleRef, o.Subjects))
	case *rbacv1.ClusterRoleBinding:
		return classified(Role, bindingGrants(o.RoleRef, o.Subjects))
	case *object.ImageBuild:
		const message = "is built on a node, as root, outside of network rules, and with a shared cache"
		return []Grant{{Class: Build, Message: message, Field: Path{"spec"}}}
	}
	return podGrants(obj)
}

func classified(class Class, grants []Grant) []Grant {
	for i := range grants {
		grants[i].Class = class
	}
	return grants
}

// DependsOn reports whether a field may affect an object's grants.
func DependsOn(obj object.Object, field Path) bool {
	switch obj.(type) {
	case *corev1.Namespace:
		return slices.Contains(field, EnforceLabel) || slices.Contains(field, dockeropts.AdoptAnnotation) ||
			slices.Contains(field, dockeropts.DockerVolumesAnnotation) ||
			slices.Contains(field, dockeropts.ExternalNetworksAnnotation)
	case *corev1.Service:
		return slices.Contains(field, "externalIPs")
	case *corev1.PersistentVolume, *storagev1.StorageClass, *nodev1.RuntimeClass,
		*rbacv1.Role, *rbacv1.ClusterRole, *rbacv1.RoleBinding, *rbacv1.ClusterRoleBinding:
		return !slices.Contains(field, "annotations")
	}
	spec, _ := PodSpec(obj)
	return spec != nil && slices.ContainsFunc(field, isPrivilegedPodField)
}

// EnforceLabel sets the Pod Security level of a namespace.
const EnforceLabel = "pod-security.kubernetes.io/enforce"

// String formats the path as in spec.containers[0].image. The key of an annotation is in brackets.
func (p Path) String() string {
	var text strings.Builder
	for i, step := range p {
		if _, err := strconv.Atoi(step); err == nil || i > 0 && p[i-1] == "annotations" {
			text.WriteString("[" + step + "]")
		} else {
			text.WriteString("." + step)
		}
	}
	return strings.TrimPrefix(text.String(), ".")
}
