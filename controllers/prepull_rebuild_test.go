package controllers_test

import (
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/controllers/prepull"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// recreated returns a Deployment with the strategy Recreate.
func recreated(image string) string {
	rolling := webManifest("Deployment", image, "")
	return strings.Replace(rolling, "spec: {", "spec: {strategy: {type: Recreate}, ", 1)
}

// rebuiltWithRecreatedPod returns a cluster without a commit, whose node still runs a Pod of recreated("web:1").
func rebuiltWithRecreatedPod(t *testing.T) *repo {
	before := newRepo(t, object.ClusterSpec{})
	before.commit(recreated("web:1"))
	r := before.rebuilt()
	r.startControllers(prepull.Controller())
	r.setNodeStatus("n1", func(s *corev1.NodeStatus) {
		s.Conditions = append(s.Conditions, corev1.NodeCondition{Type: object.PullCondition, Status: "True"})
	})
	return r
}

func TestP6RebuildKeepsPodWhoseNewImageIsMissing(t *testing.T) {
	r := rebuiltWithRecreatedPod(t)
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

func TestP6SuccessorOfAPodFromBeforeARebuildHasTheNewImage(t *testing.T) {
	r := rebuiltWithRecreatedPod(t)
	r.commit(recreated("web:missing"))
	specs := podcontrol.SuccessorSpecs(r.store.View(), r.running("web:1"))
	if len(specs) != 1 || specs[0].Containers[0].Image != "web:missing" {
		t.Errorf("successor specs = %v, want one with the image web:missing", specs)
	}
}
