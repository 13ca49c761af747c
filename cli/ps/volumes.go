package ps

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/cli/client"
	"github.com/mainstay-cluster/mainstay/cli/output"
	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
)

// Volume is a row of `get volumes`. Its JSON is stable.
type Volume struct {
	ID
	Services   []string     `json:"services,omitempty"` // those whose containers mount it now
	Node       string       `json:"node,omitempty"`     // where those run
	LastBackup *metav1.Time `json:"lastBackup,omitempty"`
	Created    metav1.Time  `json:"created"`
}

// Volumes prints the volumes.
func (l *Lister) Volumes(names []string) error {
	optional := client.WithOptionalReads(l.cmd.Context())
	claims, err := listOf[*corev1.PersistentVolumeClaim](l.cmd.Context(), l)
	pods, podsErr := listOf[*corev1.Pod](optional, l)
	backups, backupsErr := listOf[*object.Backup](optional, l)
	if err := cmp.Or(err, client.FirstUnexpected(podsErr, backupsErr)); err != nil {
		return err
	}
	rows, err := named(volumesOf(claims, pods, backups), names, "volume")
	if err != nil {
		return err
	}
	return printRows(l, rows, "volume", "PROJECT", "VOLUME", "NODE", "LAST BACKUP", "AGE", "USED BY")
}

func volumesOf(claims []*corev1.PersistentVolumeClaim, pods []*corev1.Pod, backups []*object.Backup) []*Volume {
	byClaim := map[string]*Volume{}
	for _, claim := range claims {
		byClaim[claim.Namespace+"/"+claim.Name] = &Volume{ID: idOf(claim), Created: claim.CreationTimestamp}
	}
	for _, pod := range slices.DeleteFunc(pods, podstatus.PodFinished) {
		user := composeview.UserOf(pod)
		for _, claim := range provision.Claims(pod) {
			if v := byClaim[pod.Namespace+"/"+claim]; v != nil && !slices.Contains(v.Services, user) {
				v.Services, v.Node = append(v.Services, user), cmp.Or(pod.Spec.NodeName, v.Node)
			}
		}
	}
	for _, b := range backups {
		if v := byClaim[b.Namespace+"/"+b.Name]; v != nil && b.LastGood() != nil {
			v.LastBackup = new(b.LastGood().DataTime())
		}
	}
	return slices.Collect(maps.Values(byClaim))
}

func (v *Volume) cells(now time.Time) []output.Cell {
	backup := ""
	if v.LastBackup != nil {
		backup = output.Ago(v.LastBackup.Time, now)
	}
	age := output.AgeText(&v.Created, now)
	return output.PlainCells(v.Project, v.Name, v.Node, backup, age, strings.Join(v.Services, ", "))
}
