package plan

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	storagev1 "k8s.io/api/storage/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// maxPrivileges limits the privileges that are listed for one object. Finding each one's line parses the manifest.
const maxPrivileges = 10

// Privilege is access to nodes or Secrets that a change adds, or a restriction of such access that it removes.
type Privilege struct {
	Message string `json:"message"`         // for people, such as "container app is privileged"
	Field   string `json:"field,omitempty"` // such as spec.containers[0].securityContext.privileged
	Path    string `json:"path,omitempty"`  // the file that sets the field
	Line    int    `json:"line,omitempty"`
}

// ObjectPrivilege is a Privilege with the object that gains it.
type ObjectPrivilege struct {
	Privilege
	Object string // such as "Deployment shop/web"
}

// String returns the privilege in the format of a problem.
func (p ObjectPrivilege) String() string {
	return fmt.Sprintf("%s:%d: %s: %s", p.Path, p.Line, p.Object, p.Message)
}

// Privileges lists the privileges that the report's objects gain.
func (r *Report) Privileges() (all []ObjectPrivilege) {
	for i := range r.Objects {
		c := &r.Objects[i]
		for _, p := range c.Privileges {
			all = append(all, ObjectPrivilege{p, c.Title()})
		}
	}
	return all
}

// fieldPath leads to a field, like object.EncryptedField.Path.
type fieldPath []string

func (p fieldPath) to(steps ...string) fieldPath { return slices.Concat(p, steps) }

func (p fieldPath) item(list string, i int) fieldPath { return p.to(list, strconv.Itoa(i)) }

// String returns the path as problems show it.
func (p fieldPath) String() string {
	var at path
	for _, step := range p {
		if _, err := strconv.Atoi(step); err == nil {
			at = at.element(step, "", "")
		} else {
			at = at.entry(step)
		}
	}
	return at.text
}

// grant is a privilege that one version of an object has.
type grant struct {
	message string
	value   string // identifies the grant together with message, but is never shown
	broader string // the message of a grant that includes this one, or ""
	field   fieldPath
	quotes  fieldPath // another field that message quotes, or nil
}

// ciphertexts returns the digests of the encrypted fields that a grant depends on, or "" if there are none.
func (g *grant) ciphertexts(encrypted *fieldTree) (digests string) {
	for _, field := range []fieldPath{g.field, g.quotes} {
		if t := encrypted.at(field...); t != nil && field != nil {
			digests += string(marshal(t.nested()))
		}
	}
	return digests
}

// encryptedGrant is the message of any grant that depends on an encrypted field. Anybody can encrypt a value, so
// encryption must not keep a privilege out of a review.
const encryptedGrant = "may gain privileges through an encrypted value"

// privileges returns the privileges that an object gains by a change. described is the rest of its description.
func (c *Change) privileges(described *ObjectChange) []Privilege {
	gained := c.gainedGrants(described)
	var out []Privilege
	for _, g := range gained[:min(len(gained), maxPrivileges)] {
		p := Privilege{Message: excerpt(g.message, 0), Field: excerpt(g.field.String(), 0)}
		p.Path, p.Line = described.Path, described.Line
		if c.desired != nil && c.desired.Position != nil && p.Field != "" {
			p.Path, p.Line, _ = c.desired.Position(g.field.String())
		}
		out = append(out, p)
	}
	if more := len(gained) - len(out); more > 0 {
		message := fmt.Sprintf("gains %d more", more)
		out = append(out, Privilege{Message: message, Path: described.Path, Line: described.Line})
	}
	return out
}

func (c *Change) gainedGrants(described *ObjectChange) (gained []grant) {
	if c.Kind.Group == "admissionregistration.k8s.io" {
		return policyChange(described)
	}
	if c.After == nil {
		return nil
	}
	oldFields, newFields := c.encryption()
	type identity struct{ message, value, ciphertexts string }
	had := map[identity]bool{}
	for _, g := range grantsOf(c.Before) {
		had[identity{g.message, g.value, g.ciphertexts(oldFields)}] = true
	}
	encrypted := c.changedEncryptedField(oldFields)
	for _, g := range grantsOf(c.After) {
		id := identity{g.message, g.value, g.ciphertexts(newFields)}
		switch {
		case had[id], had[identity{g.broader, g.value, id.ciphertexts}]:
		case id.ciphertexts != "":
			encrypted = g.field
		default:
			had[id], gained = true, append(gained, g)
		}
	}
	if encrypted != nil {
		gained = append(gained, grant{message: encryptedGrant, field: encrypted})
	}
	return append(gained, c.loweredPodSecurity(oldFields, newFields)...)
}

func grantsOf(obj object.Object) []grant {
	switch o := obj.(type) {
	case nil:
		return nil
	case *corev1.Namespace:
		return takeoverGrants(o)
	case *corev1.PersistentVolume:
		return volumeGrants(o)
	case *storagev1.StorageClass:
		return classGrants(o)
	case *rbacv1.Role:
		return ruleGrants(o.Rules)
	case *rbacv1.ClusterRole:
		return clusterRoleGrants(o)
	case *rbacv1.RoleBinding:
		return bindingGrants(o.RoleRef, o.Subjects)
	case *rbacv1.ClusterRoleBinding:
		return bindingGrants(o.RoleRef, o.Subjects)
	}
	return podGrants(obj)
}

// changedEncryptedField returns a new or changed encrypted field that may affect privileges, or nil.
func (c *Change) changedEncryptedField(oldFields *fieldTree) fieldPath {
	for _, f := range EncryptedFields(c.Source) {
		if !oldFields.has(f) && decidesPrivileges(c.After, f.Path) {
			return f.Path
		}
	}
	return nil
}

// decidesPrivileges reports whether a field may affect an object's grants.
func decidesPrivileges(obj object.Object, field fieldPath) bool {
	switch obj.(type) {
	case *corev1.Namespace:
		return slices.Contains(field, enforceLabel) || slices.Contains(field, object.AdoptAnnotation) ||
			slices.Contains(field, object.DockerVolumesAnnotation)
	case *corev1.PersistentVolume, *storagev1.StorageClass,
		*rbacv1.Role, *rbacv1.ClusterRole, *rbacv1.RoleBinding, *rbacv1.ClusterRoleBinding:
		return !slices.Contains(field, "annotations")
	}
	spec, _ := podSpecOf(obj)
	return spec != nil && slices.ContainsFunc(field, isPrivilegedPodField)
}

// enforceLabel sets the Pod Security level of a namespace.
const enforceLabel = "pod-security.kubernetes.io/enforce"

// loweredPodSecurity returns a grant if a namespace's Pod Security level is lowered or removed.
func (c *Change) loweredPodSecurity(oldFields, newFields *fieldTree) []grant {
	field := fieldPath{"metadata", "labels", enforceLabel}
	if _, ok := c.Before.(*corev1.Namespace); !ok || newFields.at(field...) != nil {
		return nil
	}
	levels := []string{"baseline", "restricted"}
	before, after := c.Before.GetLabels()[enforceLabel], c.After.GetLabels()[enforceLabel]
	switch {
	case oldFields.at(field...) != nil:
		return []grant{{message: "Pod Security level may be lowered: it was encrypted", field: field}}
	case slices.Index(levels, after) >= slices.Index(levels, before):
		return nil
	case after == "":
		return []grant{{message: "Pod Security level " + before + " is no longer enforced", field: field}}
	}
	return []grant{{message: "Pod Security level is lowered from " + before + " to " + after, field: field}}
}

// policyChange returns a grant if an admission policy or its binding is removed, or if its spec changes.
func policyChange(c *ObjectChange) []grant {
	changesSpec := func(f FieldChange) bool { return strings.HasPrefix(f.Path, "spec.") }
	switch {
	case c.Action == Delete:
		return []grant{{message: "is removed, so its rules no longer apply"}}
	case slices.ContainsFunc(c.Fields, changesSpec):
		return []grant{{message: "is changed, and may allow more", field: fieldPath{"spec"}}}
	}
	return nil
}
