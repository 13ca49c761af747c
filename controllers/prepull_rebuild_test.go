package controllers_test

import (
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/controllers/prepull"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

func TestP6RebuildKeepsPodWhoseNewImageIsMissing(t *testing.T) {
	recreated := func(image string) string {
		rolling := webManifest("Deployment", image, "")
		return strings.Replace(rolling, "spec: {", "spec: {strategy: {type: Recreate}, ", 1)
	}
	before := newRepo(t, object.ClusterSpec{})
	before.commit(recreated("web:1"))
	r := before.rebuilt()
	r.startControllers(prepull.Controller())
	r.setNodeStatus("n1", func(s *corev1.NodeStatus) {
		s.Conditions = append(s.Conditions, corev1.NodeCondition{Type: object.PullCondition, Status: "True"})
	})

	r.commit(recreated("web:missing"))
	r.advanceClock(time.Hour)
	r.mustRunOn("web:1", "n1")
	r.mustPull("n1", "web:missing")

	r.commit(recreated("web:2"))
	r.mustPull("n1", "web:2")
	r.finishPull("n1", "web:2")
	r.mustHaveStarted("web:2")
	r.mustHavePhase(object.RevisionConverged)
}
