package policy

import (
	"errors"
	"fmt"
	"slices"

	admissionv1 "k8s.io/api/admissionregistration/v1"
	corev1 "k8s.io/api/core/v1"
	nodev1 "k8s.io/api/node/v1"
	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/pod-security-admission/api"

	"github.com/mainstay-cluster/mainstay/internal/netguard"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
)

// Minimum holds the policies of a server, which no commit can change. A nil Minimum allows everything.
type Minimum struct {
	level    api.Level // "" without --pod-security
	exempt   []string
	objects  []decode.Located // the content of --policies
	approved map[decode.Identity]object.Object

	network     netguard.Rule
	directories []string // those that may hold backups
	listsStores bool     // --secret-store-hosts is set, and is checked for each connection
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
func (m *Minimum) SetObjects(objects []decode.Located) []Problem {
	m.objects, m.approved = objects, map[decode.Identity]object.Object{}
	r := &run{objects: objects}
	used := map[*decode.Declaration]bool{}
	for _, b := range bindingsIn(objects) {
		used[b.Declaration], used[b.policy.Declaration] = true, true
		for _, params := range b.params {
			used[params.Declaration] = true
		}
		if b.usesParams() && len(b.params) == 0 {
			r.add(b.Located, Violation{
				Code:    object.CodeUndeclaredReference,
				Field:   "spec.paramRef",
				Message: "selects nothing in this directory: a server's policy takes no parameters from Git",
			})
		}
	}
	for _, d := range objects {
		why := "has no effect here: the directory holds policies, bindings, their parameters, " +
			"and the Namespaces, PersistentVolumes, StorageClasses, RuntimeClasses and ImageBuilds that Git may declare"
		switch d.Object.(type) {
		case *corev1.PersistentVolume, *storagev1.StorageClass, *nodev1.RuntimeClass, *corev1.Namespace,
			*object.ImageBuild:
			m.approved[d.ID] = d.Object
			why = ""
		case *object.Definition: // parameters may need them
			why = ""
		case *admissionv1.ValidatingAdmissionPolicy:
			why = "has no effect: add a ValidatingAdmissionPolicyBinding to this directory"
		case *admissionv1.ValidatingAdmissionPolicyBinding:
			why = "binds a policy that is not in this directory"
		}
		if len(d.Encrypted) > 0 {
			r.add(d, Violation{Code: object.CodeInvalidFile, Message: "must not be encrypted"})
		} else if why != "" && !used[d.Declaration] {
			r.add(d, Violation{Code: object.CodeNoEffect, Message: why})
		}
	}
	return r.found
}

// appliesTo reports whether the Pod Security level applies to a namespace.
func (m *Minimum) appliesTo(namespace string) bool {
	return m != nil && m.level != "" && !slices.Contains(m.exempt, namespace)
}

func (m *Minimum) standard() standard {
	return standard{LevelVersion: api.LevelVersion{Level: m.level, Version: api.LatestVersion()}}
}
