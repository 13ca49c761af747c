package object

import (
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// OneOffService is the present version of a one-off Compose service, such as a migration.
type OneOffService struct {
	Name   string `json:"name"`
	Commit string `json:"commit,omitempty"` // the commit that has introduced this version
	// RanBy is the earliest time by which this version is known to have run, or nil.
	RanBy *metav1.Time `json:"ranBy,omitempty"`
}

// NewerOneOffs returns the services whose present version is not known to have run on data of a given time.
func NewerOneOffs(services []OneOffService, dataTime time.Time) (newer []OneOffService) {
	for _, s := range services {
		if s.RanBy == nil || !s.RanBy.Time.Before(dataTime) {
			newer = append(newer, s)
		}
	}
	return newer
}
