package edit

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/buildcontext"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/remote"
)

// builds returns the ImageBuilds.
func (e *Editor) builds() (all []*load.Object) {
	for i := range e.objects {
		if _, ok := e.objects[i].Object.(*object.ImageBuild); ok {
			all = append(all, &e.objects[i])
		}
	}
	return all
}

func buildSpec(build *load.Object) *object.ImageBuildSpec {
	return &build.Object.(*object.ImageBuild).Spec
}

func buildTitle(build *load.Object) string {
	if part := composeview.PartOf(build.Object); part != nil {
		return part.String()
	}
	return titleOf(build)
}

// checkNotBuilt returns an error with the remedy if a container's image is built.
func (e *Editor) checkNotBuilt(a assignment) error {
	o := e.declared(a.target)
	for _, build := range e.builds() {
		if image := buildSpec(build).Resolved.Image; image != "" && image == a.field.valueIn(o) {
			const format = "cannot set the image of %s, because it is built (%s:%d): " +
				"commit new source code instead, or remove the build first"
			return fmt.Errorf(format, titleOf(o), build.Path, build.Line)
		}
	}
	return nil
}

// noteRebuilds says which builds would run again only because they copy an edited file.
func (e *Editor) noteRebuilds(ctx context.Context) {
	for _, build := range e.builds() {
		if len(e.edited) == 0 || buildcontext.IsRemote(buildSpec(build).Context) {
			continue
		}
		files, err := e.loader.BuildFiles(ctx, remote.WithFetcher(e.tree, e.inputs), buildSpec(build))
		if err != nil {
			continue // the note is only advice, and lint reports this
		}
		for _, name := range slices.Sorted(maps.Keys(e.edited)) {
			if files.Has(name) && name != files.DockerfilePath {
				const format = "The image of %s has a copy of %s, so it will be built again: " +
					"to avoid that, add the file to .dockerignore."
				e.notes = append(e.notes, fmt.Sprintf(format, buildTitle(build), name))
			}
		}
	}
}

// baseImage is a FROM line of a Dockerfile.
type baseImage struct {
	dockerfile string
	offset     int      // see buildcontext.BaseImage; also -1 if the Dockerfile is inline
	names      []string // on a command line, of the builds that use it
}

// trackedBases returns the base images with a tag in the Dockerfiles of this repository.
func (e *Editor) trackedBases() (all []imageUpdate) {
	for _, build := range e.builds() {
		spec := buildSpec(build)
		name, text := spec.Resolved.Context.DockerfilePath, []byte(spec.DockerfileInline)
		if buildcontext.IsRemote(spec.Context) || e.isInSubmodule(name) {
			continue
		}
		if f, err := e.read(name); name != "" && err == nil {
			text = f.text
		}
		for _, base := range buildcontext.BaseImages(text) {
			if ref := parseImage(base.Image); ref.tag == "" && ref.digest != "" {
				continue
			}
			u := imageUpdate{title: fmt.Sprintf("%s:%d", name, base.Line), old: base.Image}
			u.base = &baseImage{dockerfile: name, offset: base.Offset}
			if name == "" {
				u.title, u.base.offset = "the inline Dockerfile of "+buildTitle(build), -1
			}
			i := slices.IndexFunc(all, func(other imageUpdate) bool { return other.title == u.title })
			if i < 0 {
				i, all = len(all), append(all, u)
			}
			all[i].base.names = append(all[i].base.names, build.Object.GetName())
			if part := composeview.PartOf(build.Object); part != nil {
				all[i].base.names = append(all[i].base.names, part.Name, part.Project, part.Project+"/"+part.Name)
			}
		}
	}
	return all
}

func (e *Editor) isInSubmodule(name string) bool {
	return slices.ContainsFunc(e.inputs, func(in remote.Input) bool {
		return in.IsSubmodule() && strings.HasPrefix(name, in.Request().Submodule+"/")
	})
}

// applyBases edits the Dockerfiles, and describes the changes. updates are in the order of trackedBases.
func (e *Editor) applyBases(updates []imageUpdate) (lines []string, err error) {
	for _, u := range slices.Backward(updates) { // an edit moves the text after it
		if u.err != nil || u.value == u.old {
			continue
		}
		f, err := e.read(u.base.dockerfile)
		if err != nil {
			return nil, err
		}
		e.edited[f.name] = slices.Concat(f.text[:u.base.offset], []byte(u.value), f.text[u.base.offset+len(u.old):])
		lines = slices.Insert(lines, 0, describeChange(u.title, u.old, u.value))
	}
	return lines, nil
}
