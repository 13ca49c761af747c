package convert

import (
	"regexp"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/source"
)

// setNoteSubject sets the subject of the last note.
func (r *report) setNoteSubject(sort, name string) {
	r.notes[len(r.notes)-1].Problem.Subject = sort + " " + name
}

// dockerProxy matches the images of proxies that find their backends through Docker's API.
var dockerProxy = regexp.MustCompile(
	`(^|/)(caddy-docker-proxy|nginx-proxy|docker-gen|godoxy|tsdproxy|traefik-kop)$`)

// noteWhatCannotWork marks the services that are valid, but will not work as they are.
func (c *converter) noteWhatCannotWork() {
	for _, s := range c.all {
		if dockerProxy.MatchString(source.ImageName(s.Image)) {
			c.noteProxy(s)
		}
		if s.Build != nil && s.Image != "" {
			c.markBuildNote(s)
		}
	}
}

func (r *report) noteProxy(s *service) {
	r.note(object.CodeNoEffect, s.key.Child("image"), "this proxy asks Docker for the containers of Compose, and will "+
		"find none: give each site x-mainstay.host or Traefik's labels, and remove the proxy")
	r.setNoteSubject(source.SubjectProxy, s.Name)
}

// markBuildNote gives a subject to the note that a service's build has no effect.
func (c *converter) markBuildNote(s *service) {
	subject := source.SubjectImage + " " + s.Image
	if isOnlyBuilt(s) {
		subject = source.SubjectBuild + " " + s.Name
	}
	place := c.project.Place(s.key.Child("build"))
	i := slices.IndexFunc(c.notes, func(n source.Note) bool {
		return n.Problem.Subject == "" && n.Problem.Path == place.Path && n.Problem.Line == place.Line &&
			n.Problem.Column == place.Column
	})
	if i >= 0 {
		c.notes[i].Problem.Subject = subject
	}
}

// isOnlyBuilt reports whether no registry can have the image of a service with build.
func isOnlyBuilt(s *service) bool {
	owner, _, hasOwner := strings.Cut(s.Image, "/")
	isNeverPulled := s.PullPolicy == types.PullPolicyBuild || s.PullPolicy == types.PullPolicyNever
	return !hasOwner || owner == "local" || owner == "localhost" || isNeverPulled
}
