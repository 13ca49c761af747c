package policy

import (
	"fmt"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	nodev1 "k8s.io/api/node/v1"
	storagev1 "k8s.io/api/storage/v1"
	apiequality "k8s.io/apimachinery/pkg/api/equality"

	"github.com/mainstay-cluster/mainstay/internal/privilege"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
)

// judge returns the violation that a grant causes, or nil if the Minimum allows the grant.
type judge func(m *Minimum, d decode.Located, g privilege.Grant) *violation

// judges has the Minimum's decision for each class of privileges.
var judges = [privilege.Classes]judge{
	privilege.Host:          refuse(mustBeRemoved),
	privilege.Share:         judgeShare,
	privilege.ExternalIP:    refuse("must be replaced with the type LoadBalancer"),
	privilege.DockerVolume:  judgeDockerVolume,
	privilege.DockerNetwork: judgeDockerNetwork,
	privilege.Volume:        judgeVolume,
	privilege.DriverOption:  judgeDriverOption,
	privilege.Runtime:       judgeRuntime,
	privilege.Build:         judgeBuild,
	// No role can change the cluster, and a commit can already read every Secret through a Pod.
	privilege.Role: func(*Minimum, decode.Located, privilege.Grant) *violation { return nil },
}

const needsApproval = "must match a copy of this object in the servers' --policies directory"

// security checks an object against the Pod Security Standards, and its privileges against the Minimum.
func (r *run) security(d decode.Located) []Violation {
	remarks, m := r.podSecurity(d), r.Minimum
	namespace := d.ID.Namespace
	if _, ok := d.Object.(*corev1.Namespace); ok {
		namespace = d.ID.Name
	}
	if !m.appliesTo(namespace) {
		return remarks
	}
	s, seen := m.standard(), map[string]bool{}
	for _, remark := range remarks {
		if remark.Subject == s.subject() {
			seen[remark.Field] = true
		}
	}
	if v := hiddenPrivilege(d); v != nil {
		return append(remarks, s.remark(*v))
	}
	failsStandard := len(seen) > 0
	for _, g := range privilege.Of(withoutEncrypted(d)) {
		if g.Class == privilege.Host && failsStandard { // the standard has better advice
			continue
		}
		if v := judges[g.Class](m, d, g); v != nil {
			remarks = appendNew(remarks, seen, s.remark(*v))
		}
	}
	return remarks
}

// hiddenPrivilege reports an encrypted value that would have to be compared with an approved one.
func hiddenPrivilege(d decode.Located) *violation {
	for _, field := range d.Encrypted {
		switch d.Object.(type) {
		case *corev1.PersistentVolume, *storagev1.StorageClass, *nodev1.RuntimeClass:
			if field.Path[0] != "metadata" {
				return &violation{field.Path[0], "must not have encrypted values"}
			}
		case *corev1.Namespace:
			if privilege.DependsOn(d.Object, field.Path) && slices.Contains(field.Path, "annotations") {
				return &violation{privilege.Path(field.Path).String(), "must not be encrypted"}
			}
		}
	}
	return nil
}

func refuse(advice string) judge {
	return func(_ *Minimum, _ decode.Located, g privilege.Grant) *violation {
		return &violation{g.Field.String(), advice}
	}
}

func judgeShare(_ *Minimum, _ decode.Located, g privilege.Grant) *violation {
	if slices.Contains(g.Field, "annotations") {
		return &violation{g.Field.String(), "must not mount a network share outside of an exempt namespace"}
	}
	return &violation{g.Field.String(), volumeAdvice}
}

// approves reports whether the copy of an object in --policies has the same grant.
func (m *Minimum) approves(d decode.Located, g privilege.Grant) bool {
	return slices.ContainsFunc(privilege.Of(m.approved[d.ID]), func(approved privilege.Grant) bool {
		return approved.Message == g.Message && approved.Value == g.Value
	})
}

func judgeDockerVolume(m *Minimum, d decode.Located, g privilege.Grant) *violation {
	if m.approves(d, g) {
		return nil
	}
	const text = "must not use an existing Docker volume, " +
		"unless the servers' --policies directory approves it for the namespace %s"
	return &violation{g.Field.String(), fmt.Sprintf(text, d.ID.Name)}
}

func judgeDockerNetwork(m *Minimum, d decode.Located, g privilege.Grant) *violation {
	if m.approves(d, g) {
		return nil
	}
	const text = "must not join a Docker network, unless the servers' --policies directory approves it for the " +
		"namespace %s; between Mainstay's projects, a network needs only a name"
	return &violation{g.Field.String(), fmt.Sprintf(text, d.ID.Name)}
}

// judgeVolume compares the whole spec, which also says who may claim the volume.
func judgeVolume(m *Minimum, d decode.Located, _ privilege.Grant) *violation {
	spec := d.Object.(*corev1.PersistentVolume).Spec
	approved, ok := m.approved[d.ID].(*corev1.PersistentVolume)
	isReserved := spec.ClaimRef != nil && !m.appliesTo(spec.ClaimRef.Namespace)
	if isReserved || ok && apiequality.Semantic.DeepEqual(spec, approved.Spec) {
		return nil
	}
	return &violation{"spec", needsApproval + ", or have a claimRef to an exempt namespace"}
}

// judgeDriverOption compares all options, because removing one, such as ro, can allow more.
func judgeDriverOption(m *Minimum, d decode.Located, _ privilege.Grant) *violation {
	class := d.Object.(*storagev1.StorageClass)
	approved, ok := m.approved[d.ID].(*storagev1.StorageClass)
	if !ok {
		approved = &storagev1.StorageClass{}
	}
	switch {
	case !maps.Equal(class.Parameters, approved.Parameters):
		return &violation{"parameters", needsApproval}
	case !slices.Equal(class.MountOptions, approved.MountOptions):
		return &violation{"mountOptions", needsApproval}
	}
	return nil
}

func judgeRuntime(m *Minimum, d decode.Located, g privilege.Grant) *violation {
	switch {
	case m.approves(d, g):
		return nil
	case d.IsFromCompose():
		const text = "must be removed, or approved by a RuntimeClass %s in the servers' --policies directory"
		return &violation{"handler", fmt.Sprintf(text, d.ID.Name)}
	}
	return &violation{"handler", needsApproval}
}

func judgeBuild(m *Minimum, d decode.Located, g privilege.Grant) *violation {
	if m.approves(d, g) {
		return nil
	}
	const text = "must not build outside of an exempt namespace, " +
		"unless the servers' --policies directory has an ImageBuild %s"
	return &violation{g.Field.String(), fmt.Sprintf(text, d.ID)}
}
