package preview

import (
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/go-git/go-git/v5"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cli/commits"
	"github.com/mainstay-cluster/mainstay/cli/output"
	"github.com/mainstay-cluster/mainstay/cli/worktree"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/plan/effect"
)

// secretChanges says how the planned Secrets differ from those of the active commit. A server does not compare values,
// because its response would confirm a guessed value. Instead, the client compares the values in the user's clone. That
// reveals nothing that the user cannot already read.
type secretChanges struct {
	keys         map[string][]string // see apiserver.PlanRequest.ChangedSecrets
	changed      []plan.ObjectChange
	numUnchanged int
}

// compareSecrets returns the zero value if the active commit cannot be read locally.
func compareSecrets(ctx context.Context, in planInput, target *planTarget, objects []load.Object) (s secretChanges) {
	planned := secretsAmong(objects)
	if len(planned) == 0 {
		return s
	}
	s.keys = map[string][]string{}
	active := map[string]*load.Object{}
	for _, o := range secretsAmong(activeObjects(ctx, in, target)) {
		active[o.Object.GetNamespace()+"/"+o.Object.GetName()] = &o
	}
	for _, o := range planned {
		name := o.Object.GetNamespace() + "/" + o.Object.GetName()
		before, known := active[name]
		if !known || plan.IsEncryptedSecret(o.Object, o.Encrypted) { // the server compares ciphertexts
			continue
		}
		d, differs := commits.DiffObject(before, &o, plan.Projects{})
		if !differs {
			s.numUnchanged++
			continue
		}
		s.changed = append(s.changed, d.Change())
		s.keys[name] = plan.ChangedKeys(before.Object.(*corev1.Secret), o.Object.(*corev1.Secret))
	}
	return s
}

func secretsAmong(objects []load.Object) (secrets []load.Object) {
	for _, o := range objects {
		if _, ok := o.Object.(*corev1.Secret); ok {
			secrets = append(secrets, o)
		}
	}
	return secrets
}

// activeObjects returns the objects that the active commit declares. It looks for the commit in the planned tree's
// repository, and then in the current directory's repository. It returns nil if neither has the complete commit.
func activeObjects(ctx context.Context, in planInput, target *planTarget) []load.Object {
	active := target.active()
	if active == nil {
		return nil
	}
	cwdRepo, _ := worktree.OpenRepository() // nil if there is none
	for _, repo := range []*git.Repository{in.repo, cwdRepo} {
		if repo == nil {
			continue
		}
		in.repo = repo
		commit := active.Spec.CommitOf(target.submodule)
		if objects := in.objectsOf(ctx, target, commit, target.status().Path); objects != nil {
			return objects
		}
	}
	return nil
}

// addTo adds the local comparison to a server's report. Afterwards, NotCompared counts only the Secrets that could not
// be compared locally either.
func (s *secretChanges) addTo(r *effect.Report) {
	if len(r.Problems) > 0 {
		return
	}
	for _, secret := range s.changed {
		isListed := func(c plan.ObjectChange) bool {
			return c.Kind == secret.Kind && c.Namespace == secret.Namespace && c.Name == secret.Name
		}
		if !slices.ContainsFunc(r.Objects, isListed) { // an older server ignores the list of changed Secrets
			r.Objects = append(r.Objects, secret)
			r.Counts.Changed++
			r.Counts.NotCompared = max(0, r.Counts.NotCompared-1)
		}
	}
	same := min(s.numUnchanged, r.Counts.NotCompared)
	r.Counts.NotCompared -= same
	r.Counts.Untouched += same
}

// printUnknownSecrets says that n Secrets were not compared, and what to do about it.
func printUnknownSecrets(w io.Writer, n int) {
	const format = "%s It is unknown whether %s would change, and which Pods would then restart.\n" +
		"  Secrets are compared with the cluster's active commit: run `git fetch`, " +
		"and plan in a clone with that commit.\n"
	fmt.Fprintf(w, format, output.Yellow.Paint(w, "?"), display.Plural(n, "Secret"))
}
