package health

import (
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// RecoveryPoint says how far back a claim would go if its volume were lost now.
type RecoveryPoint struct {
	Namespace string    `json:"namespace"`
	Claim     string    `json:"claim"`
	Backup    string    `json:"backup,omitempty"` // the ID; "" if all data would be lost
	Time      time.Time `json:"time,omitzero"`
}

func (p RecoveryPoint) ref(kind string) Ref {
	return Ref{Kind: kind, Namespace: p.Namespace, Name: p.Claim}
}

// RecoveryPoints covers the visible claims that are meant to be backed up, the worst first. namespace may be "".
func RecoveryPoints(view state.Reader, namespace string, visible Filter) (points []RecoveryPoint) {
	if tables.Backups(view) == nil {
		return nil
	}
	for claim := range state.List[*corev1.PersistentVolumeClaim](view, namespace) {
		point := recoveryPointOf(view, claim)
		isVisible := visible.allows(point.ref(kindClaim)) && visible.allows(point.ref(kindBackup))
		if isVisible && volumes.HasLastingData(claim) && volumes.BackupSkipped(view, claim) == "" {
			points = append(points, point)
		}
	}
	slices.SortStableFunc(points, func(a, b RecoveryPoint) int { return a.Time.Compare(b.Time) })
	return points
}

func recoveryPointOf(view state.Reader, claim *corev1.PersistentVolumeClaim) RecoveryPoint {
	point := RecoveryPoint{Namespace: claim.Namespace, Claim: claim.Name}
	backup, ok := state.Get[*object.Backup](view, state.KeyOf(claim))
	if !ok || volumes.BackupSkipped(view, claim) != "" {
		return point
	}
	if last := backup.LastGood(); last != nil {
		point.Backup, point.Time = last.ID, last.DataTime().UTC()
	}
	return point
}

// claimsOn returns the claims whose data is on a node.
func claimsOn(in *inputs, node *corev1.Node) []RecoveryPoint {
	in.watch(Ref{Kind: kindBackup})
	return oncePerRound(in, func() claimsByNode { return indexClaims(in.view) })[node.Name]
}

type claimsByNode map[string][]RecoveryPoint

func indexClaims(view state.Reader) claimsByNode {
	index := claimsByNode{}
	for claim := range state.List[*corev1.PersistentVolumeClaim](view, "") {
		volume := volumes.BoundVolume(view, claim)
		if volume != nil && !provision.IsEphemeral(claim) {
			name := provision.VolumeNode(volume)
			index[name] = append(index[name], recoveryPointOf(view, claim))
		}
	}
	return index
}

// describeClaims names the visible claims of a node that is down, and how to give them up. It returns "" for none.
func describeClaims(node *Check, visible Filter) string {
	// Only its PersistentVolume says where the data of a claim is. An advisory node has recovered.
	if len(node.Claims) == 0 || node.Advisory || !visible.allows(Ref{Kind: kindVolume}) {
		return ""
	}
	var names []string
	for _, point := range node.Claims {
		if !visible.allows(point.ref(kindClaim)) {
			continue
		}
		name := point.Namespace + "/" + point.Claim
		if visible.allows(point.ref(kindBackup)) {
			name += " (" + point.describeAge(node.Since) + ")"
		}
		names = append(names, name)
	}
	if len(names) == 0 {
		return ""
	}
	const format = "node %s holds the data of %s. Only if the host is lost, power it off and commit it as " +
		"out-of-service with `mainstay node abandon %[1]s`, which gives up what is not backed up"
	return fmt.Sprintf(format, node.Subject.Name, display.FirstFew(names))
}

// describeAge says how old the backup was when a node failed. That is the span of the writes that it lacks.
func (p RecoveryPoint) describeAge(failed time.Time) string {
	switch {
	case p.Backup == "":
		return "no backup"
	case p.Time.After(failed):
		return "backup dated " + p.Time.Format(time.RFC3339)
	}
	return "backed up " + duration.HumanDuration(failed.Sub(p.Time)) + " earlier"
}
