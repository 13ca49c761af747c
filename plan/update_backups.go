package plan

import (
	"slices"
	"strings"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/oneoff"
	"github.com/mainstay-cluster/mainstay/cluster/rescue"
	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// RequestUpdateBackups asks for a backup of each claim whose workload gets another image, or that a migration is about
// to change, because that may be irreversible. The workloads wait for it. The plan must already be applied in tx.
func (p *Plan) RequestUpdateBackups(tx *state.Txn, revision string, now time.Time) {
	if tables.Backups(tx) == nil {
		return
	}
	for i := range p.Changes {
		for _, claim := range p.Changes[i].endangeredClaims(tx) {
			volumes.RequestUpdateBackup(tx, claim, revision, now)
		}
	}
}

// endangeredClaims returns the claims whose data may be different after a change. One may be listed twice.
func (c *Change) endangeredClaims(r state.Reader) (claims []state.Key) {
	if !slices.Contains(object.OrderedKinds(), c.Kind.Kind) {
		return nil
	}
	if c.mayChangeImage() {
		isShared := func(claim state.Key) bool { return volumes.IsDeclaredShared(r, claim) }
		claims = slices.DeleteFunc(volumes.WrittenClaims(r, c.After), isShared)
	}
	// The steps of a migration may be in its command or in mounted files, so any run counts. So does a
	// shared volume of what it depends on: a node sees that it is a database only when that restarts.
	job, isJob := c.After.(*batchv1.Job)
	if !isJob || c.Action != Create && c.Action != Replace {
		return claims
	}
	for _, d := range oneoff.Dependencies(r, job) {
		for _, claim := range volumes.WrittenClaims(r, d.Workload) {
			task := tables.Transfer(r, claim)
			if task == nil || !rescue.IsRestore(r, task) { // a restore keeps the present data anyway
				claims = append(claims, claim)
			}
		}
	}
	return claims
}

// mayChangeImage reports whether a workload gets a new template that names another image, or pulls a tag again.
func (c *Change) mayChangeImage() bool {
	if c.After == nil || c.Before == nil {
		return c.After != nil && c.isNewRun // the last run of the Job has expired
	}
	before, after := c.Kind.Workload.Template(c.Before), c.Kind.Workload.Template(c.After)
	if object.ImagesKey(before) == object.ImagesKey(after) {
		return false
	}
	var old []string
	for container := range podspec.Containers(&before.Spec) {
		old = append(old, container.Image)
	}
	for container := range podspec.Containers(&after.Spec) {
		isPulledAgain := container.ImagePullPolicy == corev1.PullAlways && !strings.Contains(container.Image, "@")
		if isPulledAgain || !slices.Contains(old, container.Image) {
			return true
		}
	}
	return false
}
