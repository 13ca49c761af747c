package compose

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/lists"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/source/compose/convert"
	"github.com/mainstay-cluster/mainstay/manifest/source/compose/project"
)

// AddFollowed adds the main file of each followed submodule that has none among mains. If the submodule lacks one, the
// project has that problem, so that nothing is deleted (P3).
func AddFollowed(ctx context.Context, scope *source.Scope, mains []string) ([]string, error) {
	hasMain := map[string]bool{}
	for _, name := range mains {
		hasMain[scope.Followed.Owner(name)] = true
	}
	for _, dir := range scope.Followed {
		if hasMain[dir] {
			continue
		}
		main, err := defaultFile(ctx, scope.Repository.Only(dir), dir)
		if err != nil {
			return nil, err
		}
		mains = append(mains, main)
	}
	return mains, nil
}

func defaultFile(ctx context.Context, r *source.Repository, dir string) (string, error) {
	for _, name := range project.FileNames {
		_, err := r.Follow(ctx, path.Join(dir, name))
		if _, isAnswer := errors.AsType[*source.PathError](err); !isAnswer {
			return path.Join(dir, name), err
		}
	}
	return path.Join(dir, project.FileNames[0]), nil
}

// refuseEncrypted rejects the encrypted files of a followed submodule. A ciphertext does not say whose it is, so it may
// be a copy of another project's (P11).
func (r *rendering) refuseEncrypted(files *source.Repository) {
	if r.choice.Submodule == "" {
		return
	}
	text := "is not decrypted, because it is in a followed repository: " +
		"move its values to the project's envFile, in the cluster's repository"
	if r.choice.Preview != nil {
		text = "is not decrypted for a preview: use a variable, and set it in the previews' envFile"
	}
	r.output.Encrypted = slices.DeleteFunc(r.output.Encrypted, func(file source.EncryptedFile) bool {
		isInside := strings.HasPrefix(file.Path, files.DisplayPath(r.choice.Submodule)+"/")
		if isInside {
			problem := source.StartOf(file.Path).Problem(object.CodeAdmissionDenied, "%s", text)
			r.output.Problems = append(r.output.Problems, problem)
		}
		return isInside
	})
}

// checkFollowed keeps followed projects from the volumes, networks, ports and container names of others.
func checkFollowed(projects []*Project) {
	for _, p := range projects {
		if !p.application.IsFollowed() || p.application.Skipped != nil {
			continue
		}
		for _, r := range p.resources {
			why := p.whyForeign(r, projects)
			if why == "" {
				continue
			}
			problem := r.Place.Problem(object.CodeAdmissionDenied, "%s: %s", r.Key, why)
			problem.Prefixed = true
			p.conflict = lists.AppendNew(p.conflict, problem)
		}
	}
}

// whyForeign returns "" if a followed project may use a resource. The cluster's repository may join its networks.
func (p *Project) whyForeign(r convert.Resource, projects []*Project) string {
	if r.IsShareable() && !r.IsNamedAfter(p.choice.Name) {
		if p.application.IsPreview {
			return fmt.Sprintf("a preview runs unreviewed code, and so can use only its own %ss", r.Noun)
		}
		const text = "a followed repository can use only its own %ss, whose names begin with %s_: remove this key"
		return fmt.Sprintf(text, r.Noun, p.choice.Name)
	}
	isTaken := func(other convert.Resource) bool { return r.ClashesWith(other) && !other.IsExternal() }
	for _, other := range projects {
		if other != p && other.application.Skipped == nil && slices.ContainsFunc(other.resources, isTaken) {
			return fmt.Sprintf("the project %s uses this %s too: %s", other.namespace, r.Noun, r.Remedy)
		}
	}
	return ""
}

// whyOmitted returns the note on a followed project that stays as it runs, or nil.
func whyOmitted(scope *source.Scope, app *source.Application) *object.Problem {
	var why string
	switch {
	case scope.Remotes.IsMissing(app.Submodule):
		why = "the cluster has had no usable commit of its repository"
	case slices.Contains(scope.Omitted, app.Repository()):
		why = "it cannot be deployed with the cluster's present settings"
	default:
		return nil
	}
	return new(app.Object.Problem(object.CodeSkipped, "", "stays as it runs, because %s", why))
}
