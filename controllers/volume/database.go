package volume

import (
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/cluster/event"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/overlap"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// addClaimsWithDatabases adds the claims on which a Pod's node has found a database.
func addClaimsWithDatabases(_ state.Reader, pod *corev1.Pod, add func(state.Key)) {
	for _, claim := range provision.Claims(pod) {
		if overlap.ReportedDatabase(pod, claim) != "" {
			add(state.Key{Namespace: pod.Namespace, Name: claim})
		}
	}
}

// syncDatabaseMark records on a shared claim that a node has found a database there. It removes the record with the
// declaration, so that the volume is checked again if it is declared shared later.
func syncDatabaseMark(tx *state.Txn, key state.Key, now time.Time) {
	claim, ok := state.Get[*corev1.PersistentVolumeClaim](tx, key)
	if !ok {
		return
	}
	isDeclared := claim.Annotations[object.SharedAnnotation] == "true"
	isMarked := claim.Annotations[overlap.DatabaseAnnotation] != ""
	if isMarked && !isDeclared {
		state.Edit(tx, key, func(c *corev1.PersistentVolumeClaim) { delete(c.Annotations, overlap.DatabaseAnnotation) })
	}
	if isMarked || !isDeclared {
		return
	}
	database := reportedDatabase(tx, key)
	if database == "" {
		return
	}
	state.Edit(tx, key, func(c *corev1.PersistentVolumeClaim) {
		metav1.SetMetaDataAnnotation(&c.ObjectMeta, overlap.DatabaseAnnotation, database)
	})
	message := "The setting shared has no effect, because " + database + ": remove the setting"
	event.For(tx, claim, "persistentvolume-controller", now).Warning("SharingRefused", message)
}

func reportedDatabase(r state.Reader, claim state.Key) string {
	for pod := range state.ListBy(r, tables.PodsByClaim, claim.String()) {
		if database := overlap.ReportedDatabase(pod, claim.Name); database != "" {
			return display.Printable(database)
		}
	}
	return ""
}
