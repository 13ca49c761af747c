package cronjob

import (
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

func TestRunWaitsForItsImageToBeBuilt(t *testing.T) {
	w := hourly(t, batchv1.CronJobSpec{})
	meta := metav1.ObjectMeta{Namespace: key.Namespace, Name: "backup"}
	cluster := &object.Cluster{ObjectMeta: metav1.ObjectMeta{Name: "home"}}
	cluster.Status.Level = object.Level
	declared := &object.ImageBuild{ObjectMeta: meta}
	declared.Spec.Resolved.Image = "backup:1"
	statetest.Put(t, w.store, cluster)
	statetest.Put(t, w.store, declared)
	w.wait(40 * time.Minute)
	w.wantJobs("")
	built := &object.Build{ObjectMeta: meta, Spec: object.BuildSpec{Image: "backup:1"}}
	built.Status.Phase = object.BuildSucceeded
	statetest.Put(t, w.store, built)
	w.sync()
	w.wantJobs("01:00")
}
