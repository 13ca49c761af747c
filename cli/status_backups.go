package cli

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/wording"
)

// BackupSummary describes the backups of the claims that exist, and of the cluster itself.
type BackupSummary struct {
	Configured bool          `json:"configured"` // false if the cluster has data, but no spec.backups
	Claims     []ClaimBackup `json:"claims,omitempty"`
	Cluster    *ClaimBackup  `json:"cluster,omitempty"` // the snapshots of the cluster's own state
}

// ClaimBackup is the state of one claim's backups.
type ClaimBackup struct {
	Claim        string             `json:"claim"`                  // namespace/name
	LastBackup   *metav1.Time       `json:"lastBackup,omitempty"`   // the time of the last good backup
	LastVerified *metav1.Time       `json:"lastVerified,omitempty"` // the time of the last one that was read back
	Consistency  object.Consistency `json:"consistency,omitempty"`
	Bytes        int64              `json:"bytes,omitempty"`
	DumpBytes    int64              `json:"dumpBytes,omitempty"`
	Problem      string             `json:"problem,omitempty"`
	Skipped      string             `json:"skipped,omitempty"` // why it is not backed up, although nothing has failed
}

// Transfer is a move, clone, restore or rebind that is under way.
type Transfer struct {
	Claim      string          `json:"claim"` // namespace/name
	Type       object.TaskType `json:"type"`
	Step       object.TaskStep `json:"step"`
	Node       string          `json:"node,omitempty"`
	DoneBytes  int64           `json:"doneBytes,omitempty"`
	TotalBytes int64           `json:"totalBytes,omitempty"`
	Obstacle   string          `json:"obstacle,omitempty"` // why it fails, or what it waits for

	task *object.VolumeTask
}

// backupInput holds the objects that a status needs for backups and transfers.
type backupInput struct {
	claims  map[string]*corev1.PersistentVolumeClaim // by namespace/name
	backups []*object.Backup
	tasks   []*object.VolumeTask

	hidesBackups bool
}

// readBackups records nothing as hidden, because most clusters have nothing to show here.
func (r *statusReader) readBackups(ctx context.Context) error {
	in, namespace := &r.input.backupInput, r.input.namespace
	claims, _, claimsErr := list[*corev1.PersistentVolumeClaim](ctx, r.client, namespace, r.query)
	backups, _, backupsErr := list[*object.Backup](ctx, r.client, namespace, r.query)
	tasks, _, tasksErr := list[*object.VolumeTask](ctx, r.client, namespace, r.query)
	in.claims = map[string]*corev1.PersistentVolumeClaim{}
	for _, claim := range claims {
		in.claims[claim.Namespace+"/"+claim.Name] = claim
	}
	in.backups, in.tasks = backups, tasks
	in.hidesBackups = isForbidden(claimsErr) || isForbidden(backupsErr)
	return firstUnexpected(claimsErr, backupsErr, tasksErr)
}

// firstUnexpected returns the first error that is due neither to a missing permission nor to an older server.
func firstUnexpected(errs ...error) error {
	return cmp.Or(slices.DeleteFunc(errs, func(err error) bool { return isForbidden(err) || isNotFound(err) })...)
}

// backupSummary returns nil if there is nothing to say, or if the user may not see it.
func (in *statusInput) backupSummary() *BackupSummary {
	if in.cluster.Name != "" && in.cluster.Spec.Backups == nil {
		if slices.ContainsFunc(slices.Collect(maps.Values(in.claims)), volumes.HasLastingData) {
			return &BackupSummary{}
		}
		return nil
	}
	if in.hidesBackups || len(in.backups) == 0 {
		return nil
	}
	s := &BackupSummary{Configured: true}
	for _, b := range in.backups {
		switch summary := claimBackupOf(b); {
		case b.IsOfCluster():
			s.Cluster = &summary
		case in.claims[summary.Claim] != nil:
			s.Claims = append(s.Claims, summary)
		}
	}
	return s
}

func claimBackupOf(b *object.Backup) ClaimBackup {
	c := ClaimBackup{Claim: b.Namespace + "/" + b.Name, Problem: b.Problem(), Skipped: b.Status.Skipped}
	if last := b.LastGood(); last != nil {
		c.LastBackup, c.DumpBytes = &last.Time, last.DumpBytes
		c.Consistency, c.Bytes = last.Consistency, last.Bytes
	}
	if verified := b.Status.Verify.Snapshot; verified != nil {
		c.LastVerified = &verified.Time
	}
	return c
}

func transfersOf(tasks []*object.VolumeTask) (all []Transfer) {
	for _, t := range tasks {
		if t.Spec.Type.IsTransfer() {
			all = append(all, Transfer{
				Claim:      volumes.ClaimOfTask(t).String(),
				Type:       t.Spec.Type,
				Step:       t.Spec.Step,
				Node:       t.Spec.Node,
				DoneBytes:  t.Status.DoneBytes,
				TotalBytes: t.Status.TotalBytes,
				Obstacle:   volumes.TaskObstacle(t),
				task:       t,
			})
		}
	}
	return all
}

// backups describes the backups. Claims with a problem come first, then those with the oldest backup.
func (p *statusPrinter) backups(s *BackupSummary) []cell {
	switch {
	case s == nil:
		return nil
	case !s.Configured:
		return plainCells("none: to back up the volumes, set spec.backups in mainstay.yaml")
	}
	claims := without(s.Claims, func(c ClaimBackup) bool { return c.Skipped != "" && c.Problem == "" })
	lastOf := func(c ClaimBackup) time.Time { return cmp.Or(c.LastBackup, &metav1.Time{}).Time }
	slices.SortStableFunc(claims, func(a, b ClaimBackup) int { return lastOf(a).Compare(lastOf(b)) })
	claims = preferring(claims, func(c ClaimBackup) bool { return c.Problem != "" })
	cells := cellsOf(claims, shownItems, "mainstay get backups -A", func(c ClaimBackup) cell {
		text := knownAs[*corev1.PersistentVolumeClaim](p.find, c.Claim) + ": " + backupText(c, p.now)
		if c.Problem != "" {
			return yellow.cell(text + " · failing")
		}
		return plain(text)
	})
	return append(plainCells(p.backupTotals(s, len(s.Claims)-len(claims))), cells...)
}

func (p *statusPrinter) backupTotals(s *BackupSummary, skipped int) string {
	good := without(s.Claims, func(c ClaimBackup) bool {
		return c.LastBackup == nil || c.Problem != "" || c.Skipped != ""
	})
	parts := []string{fmt.Sprintf("%d of %s backed up", len(good), plural(len(s.Claims), "claim"))}
	if skipped > 0 {
		parts = append(parts, fmt.Sprintf("%d skipped", skipped))
	}
	if c := s.Cluster; c != nil && c.LastBackup != nil {
		parts = append(parts, "cluster state "+ago(c.LastBackup.Time, p.now))
	}
	return strings.Join(parts, " · ")
}

func backupText(c ClaimBackup, now time.Time) string {
	if c.LastBackup == nil {
		return "no backup yet"
	}
	verified := "not verified yet"
	if c.LastVerified != nil {
		verified = "last verified backup " + ago(c.LastVerified.Time, now)
	}
	return fmt.Sprintf("%s (%s, %s) · %s",
		ago(c.LastBackup.Time, now), volumes.FormatBackupSize(c.Bytes, c.DumpBytes), c.Consistency, verified)
}

// transfers describes each transfer that no printed finding describes.
func (p *statusPrinter) transfers(all []Transfer) []cell {
	all = without(all, func(t Transfer) bool { return p.explained(health.RefOf(t.task)) })
	return cellsOf(all, shownItems, "mainstay get volumetasks -A", func(t Transfer) cell {
		claim := wording.Missing("claim", t.task.Namespace, t.task.Spec.Claim)
		kind := object.KindFor[*corev1.PersistentVolumeClaim]()
		if obj := p.find(kind, t.task.Namespace, t.task.Spec.Claim); obj != nil {
			claim = wording.Name(obj)
		}
		return plain(oneLine(health.DescribeTask(claim, t.task)))
	})
}
