package check

import (
	rbacv1 "k8s.io/api/rbac/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
	"github.com/mainstay-cluster/mainstay/manifest/source"
)

// resolveHooks keeps the unused hooks that other objects depend on, such as Secrets, by appending them to all. It
// returns notes on the remaining hooks. If only a part of the repository is loaded, any hook may be needed.
func (t Tree) resolveHooks(
	all, hooks []decode.Located, unparsed *decode.Unparsed,
) ([]decode.Located, []object.Problem) {
	if len(hooks) == 0 {
		return all, nil
	}
	needed := undeclaredDependencies(all)
	var skipped noteGroups
	for _, d := range hooks {
		usable := d.Hook.Usable
		if usable != nil && (t.Partial || needed[usable.ID]) {
			delete(needed, usable.ID)
			d.Declaration = usable
			all = append(all, d)
			continue
		}
		if usable != nil && !usable.IsCandidate() {
			unparsed.Add(usable.ID.Kind, usable.ID.Name) // the note explains why it is missing
		}
		skipped.add(d.Hook.Message, func() object.Problem {
			note := d.Relocate(source.NewProblem(object.CodeSkipped, "", d.Hook.Pos, d.Hook.Message))
			note.Object, note.Field = d.Hook.Title, d.Hook.Field
			return note
		})
	}
	return all, skipped.notes()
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
			need(decode.AccountKind, object.AccountOf(spec))
		}
		for _, ref := range d.Facts.Refs {
			need(ref.Kind, ref.Name)
		}
		for _, ref := range d.Facts.Volumes {
			need(ref.Kind, ref.Name)
		}
		if c, ok := d.Object.(*object.Cluster); ok && c.Spec.Backups != nil && c.Spec.Backups.SecretRef != nil {
			ref := c.Spec.Backups.SecretRef
			needed[decode.Identity{Kind: "Secret", Namespace: ref.Namespace, Name: ref.Name}] = true
		}
		if ref, _ := bindingOf(d.Object); ref != (rbacv1.RoleRef{}) {
			need(ref.Kind, ref.Name)
		}
	}
	for _, d := range all {
		delete(needed, d.ID)
	}
	return needed
}

// checkHookPhases reports Jobs with hooks of two phases. Only a release tells an install from an upgrade.
func (c *checker) checkHookPhases(all []decode.Located) {
	for _, d := range all {
		for _, key := range []string{object.ArgoHook, object.HelmHook} {
			if d.ID.Kind != "Job" || key == object.HelmHook && d.Release != "" {
				continue
			}
			hooks := object.UsedHooks(key, d.Object.GetAnnotations()[key])
			for _, hook := range hooks {
				first, _ := object.HookPhase(key, hooks[0])
				if phase, ok := object.HookPhase(key, hook); ok && phase != first {
					const text = "hooks %s and %s would run the Job at different times: " +
						"keep one, or replace both with %s"
					c.add(d.FieldProblem(object.CodeUnsupportedValue, "metadata.annotations["+key+"]", text,
						object.Shorten(hooks[0]), hook, object.BeforeAnnotation))
					break
				}
			}
		}
	}
}
