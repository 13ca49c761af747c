package resolve

import (
	"fmt"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest"
	"github.com/mainstay-cluster/mainstay/manifest/buildcontext"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
	"github.com/mainstay-cluster/mainstay/manifest/source"
)

// This file reports the images that are pulled, although the tree has a build for them.

// builtName returns the name of the image that an ImageBuild declares.
func builtName(d decode.Located) imageName {
	return imageNameOf(d, d.Object.(*object.ImageBuild).Spec.Image)
}

func (r buildResolver) addMistakes(build decode.Located, problems ...object.Problem) {
	name := builtName(build)
	r.mistakes[name] = append(r.mistakes[name], problems...)
}

// reportMistakes rejects the builds that cannot work. But a pipeline may build the image that a Compose service names,
// so such a build is only dropped, with a note.
func (r buildResolver) reportMistakes() {
	isRequired := r.requiredBuilds()
	isDropped := map[imageName]bool{}
	for d := range manifest.OfType[*object.ImageBuild](r.All) {
		name := builtName(d)
		for _, p := range r.mistakes[name] {
			if isRequired[name] {
				r.Reject(withWayOut(d, p))
				continue
			}
			p.Code = object.CodeNoEffect
			p.Message = "its image is not built, so nodes pull it or use the one that they have: " + p.Message
			r.Note(p)
			isDropped[name] = true
			r.builds[name] = decode.Located{}
		}
		delete(r.mistakes, name)
		if isDropped[name] {
			r.DroppedBuilds = append(r.DroppedBuilds, d)
		}
	}
	r.All = slices.DeleteFunc(r.All, func(d decode.Located) bool {
		_, isBuild := d.Object.(*object.ImageBuild)
		return isBuild && isDropped[builtName(d)]
	})
}

// requiredBuilds returns the images that must not be pulled instead. They include those that the cluster builds now,
// because a typo must not replace such an image with an old one of the same name.
func (r buildResolver) requiredBuilds() map[imageName]bool {
	isRequired := map[imageName]bool{}
	isActive := map[[2]string]bool{} // by namespace and name
	for _, active := range r.inputs.Active() {
		isRequired[imageName{active.Namespace, normalized(active.Spec.Image)}] = true
		isActive[[2]string{active.Namespace, active.Name}] = true
	}
	for d := range manifest.OfType[*object.ImageBuild](r.All) {
		if !d.MayBePulled || isActive[[2]string{d.ID.Namespace, d.ID.Name}] {
			isRequired[builtName(d)] = true
		}
	}
	return isRequired
}

func withWayOut(build decode.Located, p object.Problem) object.Problem {
	if build.MayBePulled {
		p.Message += "; to pull the image instead, remove build or set pull_policy: always"
	}
	return p
}

// noteOtherBuilds notes each use of an image that only another namespace or a disabled service builds. Under Compose,
// all projects of a host share their images. Here, a node would keep running whichever one Compose has left.
func (r buildResolver) noteOtherBuilds(applications []*source.Application) {
	builders := r.builders(applications)
	if len(builders) == 0 {
		return
	}
	const format = "%s is pulled or taken from the node, so a push does not update it: %s; %s"
	for _, d := range r.All {
		note := func(image, remedy string) string {
			name := imageNameOf(d, image)
			if _, isOwn := r.builds[name]; isOwn || builders[name.name] == "" {
				return ""
			}
			return fmt.Sprintf(format, display.Printable(image), builders[name.name], remedy)
		}
		for use := range decode.ImageUses(d.Object) {
			text := note(*use.Image, "to build it, repeat that build here")
			wantsPublished := d.IsFromCompose() && *use.Policy == corev1.PullAlways
			if text != "" && !wantsPublished {
				r.Note(d.FieldProblem(object.CodeSuspiciousValue, use.Field(d.Object), "%s", text))
			}
		}
		r.noteBaseImages(d, note)
	}
}

// noteBaseImages adds the notes on the images that a Dockerfile uses, if d is an ImageBuild.
func (r buildResolver) noteBaseImages(d decode.Located, note func(image, remedy string) string) {
	build, ok := d.Object.(*object.ImageBuild)
	if !ok {
		return
	}
	files := r.files[build.Spec.Resolved.Image]
	for _, image := range files.Images {
		mistake := &buildcontext.Error{Code: object.CodeSuspiciousValue, Field: "spec.dockerfile"}
		mistake.Message = note(image, "to build it, make it a stage of this Dockerfile")
		if !buildcontext.IsRemote(build.Spec.Context) {
			mistake.Path, mistake.Line = display.Printable(files.DockerfilePath), files.ImageLines[image]
		}
		if mistake.Message != "" {
			r.Note(contextProblem(d, mistake))
		}
	}
}

// builders says where the tree has a build for each image, by the image's normalized name.
func (r buildResolver) builders(applications []*source.Application) map[string]string {
	builders := map[string]string{}
	for _, app := range applications {
		for _, service := range slices.Sorted(maps.Keys(app.DisabledBuilds)) {
			const format = "service %s/%s would build it, but its profile is off"
			builders[normalized(app.DisabledBuilds[service])] = fmt.Sprintf(format, app.Name, service)
		}
	}
	for d := range manifest.OfType[*object.ImageBuild](r.All) {
		builders[builtName(d).name] = fmt.Sprintf("the build at %s is only for %s", d.Location(), d.ID.Namespace)
	}
	return builders
}
