package revision

import (
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/responses"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

func TestP15RevisionIgnoresThePodsAndBackupsOfOtherRepositories(t *testing.T) {
	ownedBy := func(kind string, owner metav1.Object) []metav1.OwnerReference {
		return []metav1.OwnerReference{*metav1.NewControllerRef(owner, appsv1.SchemeGroupVersion.WithKind(kind))}
	}
	web := &appsv1.Deployment{ObjectMeta: named("shop", "web")}
	set := &appsv1.ReplicaSet{ObjectMeta: named("shop", "web-1")}
	web.UID, set.UID = "deployment", "set"
	set.OwnerReferences = ownedBy("Deployment", web)
	pod := &corev1.Pod{ObjectMeta: named("shop", "web-1-a")}
	pod.OwnerReferences = ownedBy("ReplicaSet", set)
	pod.Annotations = map[string]string{responses.UnprovenAnnotation: responses.Failing}
	backup := &object.Backup{ObjectMeta: named("shop", "data")}
	backup.Status.BeforeUpdates = []object.UpdateBackup{{Revision: "unfinished", Snapshot: "a658ee84"}}
	unfinished := &object.Revision{ObjectMeta: named("", "unfinished")}
	cluster := &object.Cluster{ObjectMeta: named("", "home")}
	cluster.Status.Level = object.Level
	view := statetest.New(t, cluster, web, set, pod, backup, unfinished).View()

	for project, want := range map[string]int{"shop": 1, "blog": 0} {
		rev := &object.Revision{ObjectMeta: named("", project)}
		rev.Spec.Submodule, rev.Status.Phase = project, object.RevisionFailed
		c := newCollector(view, rev, object.Baseline{Scope: object.Scope{Only: project}}, time.Now())
		pods, backups := c.stillFailing(nodeReports{}, nil), c.ownUpdateBackups(backup)
		if len(pods) != want || len(backups) != want {
			t.Errorf("%s counts %d Pods and %d backups, want %d of each", project, len(pods), len(backups), want)
		}
	}
}
