package survey

import (
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
	"github.com/mainstay-cluster/mainstay/manifest/source"
)

// addProjectNotes accounts for what is valid in a Compose project, but will not work.
func (s *Surveyor) addProjectNotes(rendered []manifest.Rendered) {
	for _, r := range rendered {
		if !r.Application.IsProject() {
			continue
		}
		for _, note := range r.Notes {
			s.Of(r.Application).addNote(note.Problem.Subject)
		}
	}
}

// addDroppedBuilds accounts for the images that cannot be built. No pipeline can publish one whose name has no owner.
func (s *Surveyor) addDroppedBuilds(dropped []decode.Located) {
	for d, build := range manifest.OfType[*object.ImageBuild](dropped) {
		status := CannotRun
		if strings.Contains(build.Spec.Image, "/") {
			status = Runs
		}
		v := s.Of(d.Application) // only the builds of projects are dropped
		v.Raise(status, build.Spec.Image+" cannot be built, so it must come from elsewhere")
		v.UnbuildableImages = append(v.UnbuildableImages, build.Spec.Image)
	}
}

func (v *Verdict) addNote(subject string) {
	sort, name, _ := strings.Cut(subject, " ")
	if v.Status == BuiltIn && sort == source.SubjectRoute {
		v.Raise(BuiltIn, "no route for "+name)
	}
	switch sort {
	case source.SubjectAwait:
		v.Raise(WaitsForFiles, name)
	case source.SubjectProxy:
		v.Raise(CannotRun, "the proxy "+name+" finds no containers")
	case source.SubjectRoute:
		v.Raise(Runs, "no route for "+name)
	}
}
