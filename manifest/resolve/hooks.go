package resolve

import (
	rbacv1 "k8s.io/api/rbac/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/manifest"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
)

// resolveHooks keeps the unused hooks that other objects depend on, such as Secrets, by appending them to c.All. It
// adds notes on the remaining hooks. If only a part of the repository is loaded, any hook may be needed.
func resolveHooks(c *manifest.Compilation, t manifest.Decoded, hooks []decode.Located) {
	if len(hooks) == 0 {
		return
	}
	needed := undeclaredDependencies(c.All)
	var skipped manifest.NoteGroups
	for _, d := range hooks {
		usable := d.Hook.Usable
		if usable != nil && (t.Partial || needed[usable.ID]) {
			delete(needed, usable.ID)
			d.Declaration = usable
			c.All = append(c.All, d)
			continue
		}
		if usable != nil && !usable.IsCandidate() {
			c.Unparsed.Add(usable.ID.Kind, usable.ID.Name) // the note explains why it is missing
		}
		skipped.Add(d.Hook.Message, func() object.Problem {
			note := d.Relocate(d.Hook.Pos.Problem(object.CodeSkipped, "%s", d.Hook.Message))
			note.Object, note.Field = d.Hook.Title, d.Hook.Field
			return note
		})
	}
	c.Note(skipped.Notes()...)
}

// undeclaredDependencies returns the identities that objects in all refer to, but that no object in all declares.
func undeclaredDependencies(all []decode.Located) map[decode.Identity]bool {
	needed := map[decode.Identity]bool{}
	for _, d := range all {
		need := func(kind, name string) {
			needed[decode.Identity{Kind: kind, Namespace: d.ID.Namespace, Name: name}] = true
			needed[decode.Identity{Kind: kind, Name: name}] = true // for kinds without a namespace
		}
		need("Namespace", d.Object.GetNamespace())
		if spec, _ := object.PodSpec(d.Object); spec != nil {
			need(decode.AccountKind, podspec.AccountOf(spec))
		}
		for _, ref := range d.Facts.Refs {
			need(ref.Kind, ref.Name)
		}
		for _, ref := range d.Facts.Volumes {
			need(ref.Kind, ref.Name)
		}
		if c, ok := d.Object.(*object.Cluster); ok && c.Spec.Backups != nil && c.Spec.Backups.SecretRef != nil {
			ref := c.Spec.Backups.SecretRef
			needed[manifest.SecretID(ref.Namespace, ref.Name)] = true
		}
		if ref, _ := manifest.BindingOf(d.Object); ref != (rbacv1.RoleRef{}) {
			need(ref.Kind, ref.Name)
		}
	}
	for _, d := range all {
		delete(needed, d.ID)
	}
	return needed
}
