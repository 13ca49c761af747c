package plan

import (
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/jsontree"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/privilege"
	"github.com/mainstay-cluster/mainstay/plan/fielddiff"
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

// ciphertexts returns the digests of the encrypted fields that a grant depends on, or "" if there are none.
func ciphertexts(g privilege.Grant, encrypted *fielddiff.Tree) (digests string) {
	for _, field := range []privilege.Path{g.Field, g.Quotes} {
		if t := encrypted.At(field...); t != nil && field != nil {
			digests += string(marshal(t.Nested()))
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
		p := Privilege{Message: excerpt(g.Message, 0), Field: excerpt(jsontree.PathText(g.Field), 0)}
		p.Path, p.Line = described.Path, described.Line
		if c.desired != nil && c.desired.Position != nil && p.Field != "" {
			p.Path, p.Line, _ = c.desired.Position(jsontree.PathText(g.Field))
		}
		out = append(out, p)
	}
	if more := len(gained) - len(out); more > 0 {
		message := fmt.Sprintf("gains %d more", more)
		out = append(out, Privilege{Message: message, Path: described.Path, Line: described.Line})
	}
	return out
}

func (c *Change) gainedGrants(described *ObjectChange) (gained []privilege.Grant) {
	if c.Kind.Group == "admissionregistration.k8s.io" {
		return policyChange(described)
	}
	if c.After == nil {
		return nil
	}
	oldFields, newFields := c.encryption()
	type identity struct{ message, value, ciphertexts string }
	had := map[identity]bool{}
	for _, g := range privilege.Of(c.Before) {
		had[identity{g.Message, g.Value, ciphertexts(g, oldFields)}] = true
	}
	encrypted := c.changedEncryptedField(oldFields)
	for _, g := range privilege.Of(c.After) {
		id := identity{g.Message, g.Value, ciphertexts(g, newFields)}
		switch {
		case had[id], had[identity{g.Broader, g.Value, id.ciphertexts}]:
		case id.ciphertexts != "":
			encrypted = g.Field
		default:
			had[id], gained = true, append(gained, g)
		}
	}
	if encrypted != nil {
		gained = append(gained, privilege.Grant{Message: encryptedGrant, Field: encrypted})
	}
	return slices.Concat(gained, c.loweredPodSecurity(oldFields, newFields), c.previewedData())
}

// previewedData returns a grant if previews begin to start from the data of the project that they are copies of.
func (c *Change) previewedData() (grants []privilege.Grant) {
	for _, project := range projectsWithPreviewedData(c.After) {
		if !slices.Contains(projectsWithPreviewedData(c.Before), project) {
			message := "gives the data of " + project + " to the unreviewed code of each pull request"
			field := privilege.Path{"spec", "previews", "dataFrom"}
			grants = append(grants, privilege.Grant{Message: message, Field: field})
		}
	}
	return grants
}

func projectsWithPreviewedData(obj object.Object) (projects []string) {
	if cluster, ok := obj.(*object.Cluster); ok {
		for _, spec := range cluster.Spec.Previews {
			if spec.DataFrom == spec.Project {
				projects = append(projects, spec.Project)
			}
		}
	}
	return projects
}

// changedEncryptedField returns a new or changed encrypted field that may affect privileges, or nil.
func (c *Change) changedEncryptedField(oldFields *fielddiff.Tree) privilege.Path {
	for _, f := range EncryptedFields(c.Source) {
		if !oldFields.Has(f) && privilege.DependsOn(c.After, f.Path) {
			return f.Path
		}
	}
	return nil
}

// loweredPodSecurity returns a grant if a namespace's Pod Security level is lowered or removed.
func (c *Change) loweredPodSecurity(oldFields, newFields *fielddiff.Tree) []privilege.Grant {
	field := privilege.Path{"metadata", "labels", privilege.EnforceLabel}
	if _, ok := c.Before.(*corev1.Namespace); !ok || newFields.At(field...) != nil {
		return nil
	}
	levels := []string{"baseline", "restricted"}
	before, after := c.Before.GetLabels()[privilege.EnforceLabel], c.After.GetLabels()[privilege.EnforceLabel]
	switch {
	case oldFields.At(field...) != nil:
		return []privilege.Grant{{Message: "Pod Security level may be lowered: it was encrypted", Field: field}}
	case slices.Index(levels, after) >= slices.Index(levels, before):
		return nil
	case after == "":
		return []privilege.Grant{{Message: "Pod Security level " + before + " is no longer enforced", Field: field}}
	}
	return []privilege.Grant{{Message: "Pod Security level is lowered from " + before + " to " + after, Field: field}}
}

// policyChange returns a grant if an admission policy or its binding is removed, or if its spec changes.
func policyChange(c *ObjectChange) []privilege.Grant {
	changesSpec := func(f fielddiff.Change) bool { return strings.HasPrefix(f.Path, "spec.") }
	switch {
	case c.Action == Delete:
		return []privilege.Grant{{Message: "is removed, so its rules no longer apply"}}
	case slices.ContainsFunc(c.Fields, changesSpec):
		return []privilege.Grant{{Message: "is changed, and may allow more", Field: privilege.Path{"spec"}}}
	}
	return nil
}
