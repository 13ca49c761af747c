package resolve

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/distribution/reference"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest"
	"github.com/mainstay-cluster/mainstay/manifest/buildcontext"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
	"github.com/mainstay-cluster/mainstay/manifest/filetree"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// imageName is an image as the containers of a namespace name it. Its spelling is normalized.
type imageName struct{ namespace, name string }

func imageNameOf(d decode.Located, image string) imageName {
	return imageName{d.ID.Namespace, normalized(image)}
}

func normalized(image string) string {
	if named, err := reference.ParseNormalizedNamed(image); err == nil {
		return reference.TagNameOnly(named).String()
	}
	return image
}

// buildResolver is the state of resolveBuilds.
type buildResolver struct {
	*manifest.Compilation
	inputs   manifest.BuildInputs
	builds   map[imageName]decode.Located    // the first ImageBuild of each name; it is resolved unless it has problems
	files    map[string]buildcontext.Summary // by built image
	noted    map[buildcontext.Error]bool     // several services may have the same Dockerfile
	mistakes map[imageName][]object.Problem  // what keeps each image from being built
}

// resolveBuilds names the image of each ImageBuild after its inputs, and makes containers use that name.
func resolveBuilds(ctx context.Context, c *manifest.Compilation, t manifest.Decoded) error {
	if t.Partial { // it lacks the files, and may have containers that were read from a cluster
		return nil
	}
	r := buildResolver{Compilation: c, inputs: t.Builds, builds: map[imageName]decode.Located{}}
	r.files = map[string]buildcontext.Summary{}
	r.noted = map[buildcontext.Error]bool{}
	r.mistakes = map[imageName][]object.Problem{}
	for d, build := range manifest.OfType[*object.ImageBuild](c.All) {
		r.builds[imageNameOf(d, build.Spec.Image)] = decode.Located{}
	}
	r.rejectBuiltNames()
	if len(r.builds) > 0 {
		if err := r.resolveAll(ctx); err != nil {
			return err
		}
	}
	r.noteOtherBuilds(t.Applications)
	return nil
}

func (r buildResolver) resolveAll(ctx context.Context) error {
	r.dropDeferred()
	for i, d := range r.All {
		if _, ok := d.Object.(*object.ImageBuild); !ok || !d.IsValid() {
			continue
		}
		if err := r.resolve(ctx, &r.All[i]); err != nil {
			return err
		}
		r.add(r.All[i])
	}
	r.reportMistakes()
	for i, d := range r.All {
		if d.IsValid() {
			r.All[i].Declaration = d.WithBuiltImages(func(use decode.ImageUse) string { return r.imageFor(d, use) })
			r.noteHiddenFiles(r.All[i])
		}
	}
	return nil
}

// rejectBuiltNames keeps a Pod from using the image of another namespace, or one that nothing builds.
func (r buildResolver) rejectBuiltNames() {
	for _, d := range r.All {
		for use := range decode.ImageUses(d.Object) {
			if object.IsBuiltImage(*use.Image) {
				const text = "only Mainstay writes names below %s: use the image of a build in this namespace"
				r.Reject(d.FieldProblem(object.CodeInvalidValue, use.Field(d.Object), text, object.BuiltImageHost))
			}
		}
	}
}

// wantsBuild reports whether an image is one that is built. In Compose, pull_policy can ask for the published one.
func (r buildResolver) wantsBuild(d decode.Located, use decode.ImageUse) bool {
	_, isBuilt := r.builds[imageNameOf(d, *use.Image)]
	return isBuilt && !(d.IsFromCompose() && *use.Policy == corev1.PullAlways)
}

// dropDeferred removes the builds of Compose services that keep pulling their images (P17).
func (r buildResolver) dropDeferred() {
	isDeferred := map[imageName]bool{}
	for _, d := range r.All {
		for use := range decode.ImageUses(d.Object) {
			if r.wantsBuild(d, use) {
				name := imageNameOf(d, *use.Image)
				byOthers, hasOthers := isDeferred[name]
				isDeferred[name] = r.inputs.KeepsPulling(d) && (byOthers || !hasOthers)
			}
		}
	}
	r.All = slices.DeleteFunc(r.All, func(d decode.Located) bool {
		build, ok := d.Object.(*object.ImageBuild)
		return ok && d.IsFromCompose() && isDeferred[imageNameOf(d, build.Spec.Image)]
	})
}

// imageFor returns the built image that replaces one of a workload, or "".
func (r buildResolver) imageFor(d decode.Located, use decode.ImageUse) string {
	if !r.wantsBuild(d, use) || r.inputs.KeepsPulling(d) {
		return ""
	}
	return resolvedImage(r.builds[imageNameOf(d, *use.Image)])
}

// resolvedImage returns the built image of an ImageBuild, or "". d may be zero.
func resolvedImage(d decode.Located) string {
	if d.Declaration == nil {
		return ""
	}
	return d.Object.(*object.ImageBuild).Spec.Resolved.Image
}

// add indexes an ImageBuild. Several may have one name if they have the same inputs.
func (r buildResolver) add(d decode.Located) {
	name := builtName(d)
	switch first := r.builds[name]; {
	case resolvedImage(first) == "":
		r.builds[name] = d
	case resolvedImage(d) != "" && resolvedImage(d) != resolvedImage(first):
		const text = "the build at %s has the same image name, but other inputs: rename one of the images"
		r.addMistakes(d, d.FieldProblem(object.CodeConflict, "spec.image", text, first.Location()))
	}
}

// resolve sets spec.resolved of an ImageBuild, or reports why it cannot be built.
func (r buildResolver) resolve(ctx context.Context, d *decode.Located) error {
	spec := d.Object.(*object.ImageBuild).Spec
	if problems := buildProblems(*d, &spec); len(problems) > 0 {
		r.addMistakes(*d, problems...)
		return nil
	}
	files, version, err := r.inputs.Context(ctx, *d)
	if files.Mistake != nil {
		r.addMistakes(*d, contextProblem(*d, files.Mistake))
		return nil
	}
	if problems, ok := errors.AsType[source.Problems](err); ok {
		r.Reject(problems...)
		return nil
	}
	if err != nil {
		return err
	}
	if files.Download != nil && d.Application.IsFollowed() {
		r.Reject(contextProblem(*d, files.Download))
	}
	r.checkBaseImages(*d, &spec, files.Images)
	r.noteEncryptedFiles(*d, files)
	if files.Unmatched != nil {
		r.noteOnce(*d, *files.Unmatched)
	}
	spec.Resolved = object.ResolvedBuild{Context: files.BuildContext, Commit: version}
	spec.Resolved.SecretsDigest = r.secretsDigest(*d, spec.Secrets)
	if object.SettingsOf(d.Object).Untrusted { // so that production never gets the result of its steps from the cache
		spec.Resolved.SecretsDigest = cmp.Or(spec.Resolved.SecretsDigest, "preview")
	}
	spec.Resolved.Hash = buildcontext.Hash(&spec)
	spec.Resolved.Image = object.BuiltImage(d.ID.Namespace, spec.Resolved.Hash)
	r.files[spec.Resolved.Image] = files
	d.Declaration = d.WithResolved(spec.Resolved)
	return nil
}

// buildProblems returns what keeps an ImageBuild from being built, whatever its files are.
func buildProblems(d decode.Located, spec *object.ImageBuildSpec) []object.Problem {
	refuse := func(code object.ProblemCode, field, text string) []object.Problem {
		return []object.Problem{d.FieldProblem(code, field, "%s", text)}
	}
	inSpec := slices.IndexFunc(d.Encrypted, func(f object.EncryptedField) bool { return f.Path[0] == "spec" })
	isRemote := func(a source.Artifact) bool { return a.URL != "" }
	switch {
	case len(d.BuildProblems) > 0:
		problems := slices.Clone(d.BuildProblems)
		for i := range problems {
			problems[i].Object = d.Title()
		}
		return problems
	case spec.Resolved != object.ResolvedBuild{}:
		return refuse(object.CodeUnsupportedField, "spec.resolved", "is set by Mainstay: remove it")
	case inSpec >= 0:
		path := d.Encrypted[inSpec].Path
		return refuse(object.CodeInvalidValue, strings.Join(path[:min(2, len(path))], "."),
			"uses an encrypted value, but a build shows it to everyone who may see the image: "+
				"put it into a Secret, list that in spec.secrets, and use `RUN --mount=type=secret`")
	case d.Application.IsRestricted():
		return refuse(object.CodeAdmissionDenied, "", "a build can read any file of the repository, "+
			"so a tenant's application may not declare one: move it out of the application")
	case d.Application != nil && slices.ContainsFunc(d.Application.Artifacts, isRemote) &&
		!buildcontext.IsRemote(spec.Context):
		return refuse(object.CodeInvalidValue, "spec.context",
			"an application from elsewhere may not build files of this repository: write a Git address")
	}
	return nil
}

func contextProblem(d decode.Located, mistake *buildcontext.Error) object.Problem {
	if mistake.Path == "" {
		return d.FieldProblem(mistake.Code, mistake.Field, "%s", mistake.Message)
	}
	at := yamltree.Position{Line: mistake.Line, Column: 1}
	p := source.NewProblem(mistake.Code, mistake.Path, at, mistake.Message)
	p.Object = d.Title()
	return p
}

// checkBaseImages reports a build that needs the result of another. The builder would ask a registry for that name.
func (r buildResolver) checkBaseImages(d decode.Located, spec *object.ImageBuildSpec, images []string) {
	for _, image := range images {
		name := imageNameOf(d, image)
		_, isBuilt := r.builds[name]
		if object.IsBuiltImage(image) || isBuilt && name != imageNameOf(d, spec.Image) {
			const text = "the Dockerfile uses %s, but a build cannot use another one's image: " +
				"make both stages of one Dockerfile, and choose them with target"
			p := d.FieldProblem(object.CodeUnsupportedValue, "spec.dockerfile", text, display.Printable(image))
			r.addMistakes(d, p)
		}
	}
}

// secretsDigest changes with the ids of the secrets and with their ciphertexts. It does not depend on a plain value,
// which could be guessed from it (P11).
func (r buildResolver) secretsDigest(d decode.Located, secrets []object.BuildSecret) string {
	if len(secrets) == 0 {
		return ""
	}
	ciphertexts := map[string]string{}
	for _, secret := range secrets {
		ciphertexts[secret.ID] = r.inputs.Ciphertext(manifest.SecretID(d.ID.Namespace, secret.SecretName), secret.Key)
	}
	var text []byte
	for _, id := range slices.Sorted(maps.Keys(ciphertexts)) {
		text = fmt.Appendf(text, "%q %q\n", id, ciphertexts[id])
	}
	return filetree.ContentID(text)[:object.BuildHashLength]
}
