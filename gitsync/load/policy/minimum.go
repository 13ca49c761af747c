package policy

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	admissionv1 "k8s.io/api/admissionregistration/v1"
	corev1 "k8s.io/api/core/v1"
	nodev1 "k8s.io/api/node/v1"
	storagev1 "k8s.io/api/storage/v1"
	apiequality "k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/pod-security-admission/api"

	"github.com/mainstay-cluster/mainstay/gitsync/load/decode"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// Minimum holds the policies of a server, which no commit can change. A nil Minimum allows everything.
type Minimum struct {
	level    api.Level // "" without --pod-security
	exempt   []string
	objects  []decode.Located // the content of --policies
	approved map[decode.Identity]object.Object
}

// NewMinimum returns the Minimum for a Pod Security level, which may be "", and the namespaces that are exempt from it.
func NewMinimum(level string, exempt []string) (*Minimum, error) {
	m := &Minimum{level: api.Level(level), exempt: exempt}
	switch {
	case m.level != "" && m.level != api.LevelBaseline && m.level != api.LevelRestricted:
		return nil, fmt.Errorf("--pod-security must be baseline or restricted, not %q", level)
	case m.level == "" && len(exempt) > 0:
		return nil, errors.New("--pod-security-exempt requires --pod-security")
	}
	for _, name := range exempt {
		if len(validation.IsDNS1123Label(name)) > 0 {
			return nil, fmt.Errorf("--pod-security-exempt: %q is not the name of a namespace", name)
		}
	}
	return m, nil
}

// SetObjects sets the content of --policies, which must be valid. It returns problems for the objects that would have
// no effect, and for references to anything outside of them. Call it before the Minimum is used.
func (m *Minimum) SetObjects(objects []decode.Located) []Finding {
	m.objects, m.approved = objects, map[decode.Identity]object.Object{}
	r := &run{objects: objects}
	used := map[*decode.Declaration]bool{}
	for _, b := range bindingsIn(objects) {
		used[b.Declaration], used[b.policy.Declaration] = true, true
		for _, params := range b.params {
			used[params.Declaration] = true
		}
		if b.usesParams() && len(b.params) == 0 {
			r.add(b.Located, Remark{
				Code:    object.CodeUndeclaredReference,
				Field:   "spec.paramRef",
				Message: "selects nothing in this directory: a server's policy takes no parameters from Git",
			})
		}
	}
	for _, d := range objects {
		why := "has no effect here: the directory holds policies, bindings, their parameters, " +
			"and the PersistentVolumes, StorageClasses and RuntimeClasses that Git may declare"
		switch d.Object.(type) {
		case *corev1.PersistentVolume, *storagev1.StorageClass, *nodev1.RuntimeClass:
			m.approved[d.ID] = d.Object
			why = ""
		case *object.Definition, *corev1.Namespace: // parameters may need them
			why = ""
		case *admissionv1.ValidatingAdmissionPolicy:
			why = "has no effect: add a ValidatingAdmissionPolicyBinding to this directory"
		case *admissionv1.ValidatingAdmissionPolicyBinding:
			why = "binds a policy that is not in this directory"
		}
		if len(d.Encrypted) > 0 {
			r.add(d, Remark{Code: object.CodeInvalidFile, Message: "must not be encrypted"})
		} else if why != "" && !used[d.Declaration] {
			r.add(d, Remark{Code: object.CodeNoEffect, Message: why})
		}
	}
	return r.findings
}

// appliesTo reports whether the Pod Security level applies to a namespace.
func (m *Minimum) appliesTo(namespace string) bool {
	return m != nil && m.level != "" && !slices.Contains(m.exempt, namespace)
}

func (m *Minimum) standard() standard {
	return standard{LevelVersion: api.LevelVersion{Level: m.level, Version: api.LatestVersion()}}
}

// nodeAccess reports the kinds of node access that the Pod Security Standards do not cover. Kubernetes restricts them
// with RBAC, but here anyone who can push can declare any kind.
func (m *Minimum) nodeAccess(d decode.Located) (remarks []Remark) {
	if !m.appliesTo(d.ID.Namespace) {
		return nil
	}
	for _, v := range m.nodeAccessOf(d) {
		message := v.advice + ": " + m.standard().origin()
		remarks = append(remarks, Remark{Code: object.CodePodSecurity, Field: v.field, Message: message})
	}
	return remarks
}

const needsApproval = "must match a copy of this object in the servers' --policies directory"

func (m *Minimum) nodeAccessOf(d decode.Located) (all []violation) {
	switch o := d.Object.(type) {
	case *corev1.PersistentVolume, *storagev1.StorageClass, *nodev1.RuntimeClass:
		return m.unapproved(d)
	case *corev1.Service:
		if len(o.Spec.ExternalIPs) > 0 { // it could take over any address, even a node's
			return []violation{{"spec.externalIPs", "must be replaced with the type LoadBalancer"}}
		}
	}
	// The node mounts an NFS share itself, from its own address. Only the restricted level forbids that.
	if pod, prefix := templateOf(d.Object, d.Kind); pod != nil && m.level == api.LevelBaseline {
		for i, volume := range pod.Spec.Volumes {
			if volume.NFS != nil {
				all = append(all, violation{fmt.Sprintf("%sspec.volumes[%d].nfs", prefix, i), volumeAdvice})
			}
		}
	}
	return all
}

// unapproved checks a volume or a class. These have no namespace, so Pods of any namespace may use them.
func (m *Minimum) unapproved(d decode.Located) []violation {
	for _, field := range d.Encrypted {
		if field.Path[0] != "metadata" {
			return []violation{{field.Path[0], "must not have encrypted values"}}
		}
	}
	switch o := d.Object.(type) {
	case *corev1.PersistentVolume:
		approved, _ := m.approved[d.ID].(*corev1.PersistentVolume)
		reserved := o.Spec.ClaimRef != nil && !m.appliesTo(o.Spec.ClaimRef.Namespace)
		if !reserved && (approved == nil || !apiequality.Semantic.DeepEqual(o.Spec, approved.Spec)) {
			return []violation{{"spec", needsApproval + ", or have a claimRef to an exempt namespace"}}
		}
	case *storagev1.StorageClass:
		if o.Provisioner != object.DockerVolumes {
			return nil // only Docker's drivers take options
		}
		approved, ok := m.approved[d.ID].(*storagev1.StorageClass)
		if !ok {
			approved = &storagev1.StorageClass{}
		}
		switch {
		case len(o.Parameters)+len(o.MountOptions) == 0:
		case !maps.Equal(o.Parameters, approved.Parameters):
			return []violation{{"parameters", needsApproval}}
		case !slices.Equal(o.MountOptions, approved.MountOptions):
			return []violation{{"mountOptions", needsApproval}}
		}
	case *nodev1.RuntimeClass:
		approved, _ := m.approved[d.ID].(*nodev1.RuntimeClass)
		switch {
		case o.Handler == "runc" || approved != nil && o.Handler == approved.Handler:
		case d.IsFromCompose():
			const text = "must be removed, or approved by a RuntimeClass %s in the servers' --policies directory"
			return []violation{{"handler", fmt.Sprintf(text, o.Name)}}
		default:
			return []violation{{"handler", needsApproval}}
		}
	}
	return nil
}
