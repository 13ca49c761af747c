package plan

import (
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// RequestUpdateBackups asks for a backup of each claim whose workload gets another image, because that may change the
// data irreversibly. The workloads wait for it. The plan must already be applied in tx.
func (p *Plan) RequestUpdateBackups(tx *state.Txn, revision string, now time.Time) {
	if tables.Backups(tx) == nil {
		return
	}
	for i := range p.Changes {
		c := &p.Changes[i]
		if !slices.Contains(object.OrderedKinds(), c.Kind.Kind) || !c.mayChangeImage() {
			continue
		}
		for _, claim := range volumes.WrittenClaims(tx, c.After) {
			volumes.RequestUpdateBackup(tx, claim, revision, now)
		}
	}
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
