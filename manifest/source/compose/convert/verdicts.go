package convert

import (
	"regexp"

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

// stoppingBackupTool matches the images of backup tools that stop containers, also those of other projects.
var stoppingBackupTool = regexp.MustCompile(`(^|/)(docker-volume-backup|nautical-backup|stack-back)$`)

// noteWhatCannotWork marks the services that are valid, but will not work as they are.
func (c *converter) noteWhatCannotWork() {
	for _, s := range c.all {
		if dockerProxy.MatchString(object.ImageName(s.Image)) {
			c.noteProxy(s)
		}
		if stoppingBackupTool.MatchString(object.ImageName(s.Image)) {
			c.note(object.CodeNoEffect, s.key.Child("image"), "this tool can stop containers for a backup, but %s",
				stopIsUndone)
		}
	}
}

func (r *report) noteProxy(s *service) {
	r.note(object.CodeNoEffect, s.key.Child("image"), "this proxy asks Docker for the containers of Compose, and will "+
		"find none: give each site x-mainstay.host or Traefik's labels, and remove the proxy")
	r.setNoteSubject(source.SubjectProxy, s.Name)
}
