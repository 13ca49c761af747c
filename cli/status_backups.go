package cli

import (
	"cmp"
	"context"
	"fmt"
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

// shownBackups is how many backups, and how many transfers, `status` names.
const shownBackups = 5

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
	claims  []*corev1.PersistentVolumeClaim
	backups []*object.Backup
	tasks   []*object.VolumeTask

	hidesBackups bool
}

// readBackups records nothing as hidden, because most clusters have nothing to show here.
func (r *statusReader) readBackups(ctx context.Context) error {
	in, namespace := &r.input.backupInput, r.input.namespace
	var errs [3]error
	in.claims, _, errs[0] = list[*corev1.PersistentVolumeClaim](ctx, r.client, namespace, r.query)
	in.backups, _, errs[1] = list[*object.Backup](ctx, r.client, namespace, r.query)
	in.tasks, _, errs[2] = list[*object.VolumeTask](ctx, r.client, namespace, r.query)
	in.hidesBackups = isForbidden(errs[0]) || isForbidden(errs[1])
	return firstUnexpected(errs[:]...)
}

// firstUnexpected returns the first error that is due neither to a missing permission nor to an older server.
func firstUnexpected(errs ...error) error {
	return cmp.Or(without(errs, func(err error) bool { return isForbidden(err) || isNotFound(err) })...)
}

// backupSummary returns nil if there is nothing to say, or if the user may not see it.
func (in *statusInput) backupSummary() *BackupSummary {
	if in.cluster.Name != "" && in.cluster.Spec.Backups == nil {
		if slices.ContainsFunc(in.claims, volumes.HasLastingData) {
			return &BackupSummary{}
		}
		return nil
	}
	if in.hidesBackups || len(in.backups) == 0 {
		return nil
	}
	exists := map[string]bool{}
	for _, claim := range in.claims {
		exists[claim.Namespace+"/"+claim.Name] = true
	}
	s := &BackupSummary{Configured: true}
	for _, b := range in.backups {
		switch summary := claimBackupOf(b); {
		case b.IsOfCluster():
			s.Cluster = &summary
		case exists[summary.Claim]:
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

// backups returns the rows about backups. Claims with a problem come first, then those with the oldest backup.
func (p *statusPrinter) backups(s *BackupSummary) [][]cell {
	switch {
	case s == nil:
		return nil
	case !s.Configured:
		return [][]cell{p.label("Backups", "none: to back up the volumes, set spec.backups in mainstay.yaml")}
	}
	claims := without(s.Claims, func(c ClaimBackup) bool { return c.Skipped != "" && c.Problem == "" })
	rows := [][]cell{p.label("Backups", p.backupTotals(s, len(s.Claims)-len(claims)))}
	slices.SortStableFunc(claims, func(a, b ClaimBackup) int {
		return cmp.Or(
			cmp.Compare(min(len(b.Problem), 1), min(len(a.Problem), 1)),
			cmp.Or(a.LastBackup, &metav1.Time{}).Compare(cmp.Or(b.LastBackup, &metav1.Time{}).Time))
	})
	for _, c := range claims[:min(len(claims), shownBackups)] {
		text := knownAs[*corev1.PersistentVolumeClaim](p.find, c.Claim) + ": " + backupText(c, p.now)
		row := plainCells("", text)
		if c.Problem != "" {
			row[1] = cell{text + " · failing", yellow}
		}
		rows = append(rows, row)
	}
	if more := len(claims) - shownBackups; more > 0 {
		rows = append(rows, plainCells("", fmt.Sprintf("… and %d more: `mainstay get backups -A`", more)))
	}
	return rows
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

// transfers returns a row for each transfer that no printed finding describes.
func (p *statusPrinter) transfers(all []Transfer) (rows [][]cell) {
	all = without(all, func(t Transfer) bool { return p.explained(health.RefOf(t.task)) })
	for _, t := range all[:min(len(all), shownBackups)] {
		claim := wording.Missing("claim", t.task.Namespace, t.task.Spec.Claim)
		kind := object.KindFor[*corev1.PersistentVolumeClaim]()
		if obj := p.find(kind, t.task.Namespace, t.task.Spec.Claim); obj != nil {
			claim = wording.Name(obj)
		}
		rows = append(rows, plainCells("", oneLine(health.DescribeTask(claim, t.task))))
	}
	if more := len(all) - shownBackups; more > 0 {
		rows = append(rows, plainCells("", fmt.Sprintf("… and %d more: `mainstay get volumetasks -A`", more)))
	}
	if len(rows) > 0 {
		rows[0][0] = cell{"Transfers", cyan}
	}
	return rows
}
