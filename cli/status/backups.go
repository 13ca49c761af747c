package status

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

	"github.com/mainstay-cluster/mainstay/cli/backup"
	"github.com/mainstay-cluster/mainstay/cli/client"
	"github.com/mainstay-cluster/mainstay/cli/output"
	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/wording"
)

// BackupSummary describes the backups of the claims that exist, and of the cluster itself.
type BackupSummary struct {
	Configured bool                 `json:"configured"` // false if the cluster has data, but no spec.backups
	Claims     []backup.ClaimBackup `json:"claims,omitempty"`
	Cluster    *backup.ClaimBackup  `json:"cluster,omitempty"` // the snapshots of the cluster's own state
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
func (r *reader) readBackups(ctx context.Context) error {
	in, namespace := &r.input.backupInput, r.input.namespace
	claims, _, claimsErr := client.List[*corev1.PersistentVolumeClaim](ctx, r.client, namespace, r.query)
	backups, _, backupsErr := client.List[*object.Backup](ctx, r.client, namespace, r.query)
	tasks, _, tasksErr := client.List[*object.VolumeTask](ctx, r.client, namespace, r.query)
	in.claims = map[string]*corev1.PersistentVolumeClaim{}
	for _, claim := range claims {
		in.claims[claim.Namespace+"/"+claim.Name] = claim
	}
	in.backups, in.tasks = backups, tasks
	in.hidesBackups = client.IsForbidden(claimsErr) || client.IsForbidden(backupsErr)
	return client.FirstUnexpected(claimsErr, backupsErr, tasksErr)
}

// backupSummary returns nil if there is nothing to say, or if the user may not see it.
func (in *statusInput) backupSummary(now time.Time) *BackupSummary {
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
		summary := backup.Summarize(b)
		summary.Problem = health.BackupProblem(b, now)
		switch {
		case b.IsOfCluster():
			s.Cluster = &summary
		case in.claims[summary.Claim] != nil:
			s.Claims = append(s.Claims, summary)
		}
	}
	return s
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
func (p *printer) backups(s *BackupSummary) []output.Cell {
	switch {
	case s == nil:
		return nil
	case !s.Configured:
		return output.PlainCells("none: to back up the volumes, set spec.backups in mainstay.yaml")
	}
	claims := without(s.Claims, isSkipped)
	lastOf := func(c backup.ClaimBackup) time.Time { return cmp.Or(c.LastBackup, &metav1.Time{}).Time }
	slices.SortStableFunc(claims, func(a, b backup.ClaimBackup) int { return lastOf(a).Compare(lastOf(b)) })
	claims = preferring(claims, func(c backup.ClaimBackup) bool { return c.Problem != "" })
	cells := cellsOf(claims, shownItems, "mainstay get backups -A", func(c backup.ClaimBackup) output.Cell {
		text := knownAs[*corev1.PersistentVolumeClaim](p.find, c.Claim) + ": " + backup.Text(c, p.now)
		if c.Problem != "" {
			return output.Yellow.Cell(text + " · failing")
		}
		return output.Plain(text)
	})
	return append(output.PlainCells(p.backupTotals(s)), cells...)
}

func isSkipped(c backup.ClaimBackup) bool { return c.Skipped != "" && c.Problem == "" }

// skippedBackups counts the claims that are skipped, and gives their reason if they all have the same one.
func skippedBackups(claims []backup.ClaimBackup) string {
	var reasons []string
	for _, c := range claims {
		if isSkipped(c) {
			reasons = append(reasons, c.Skipped)
		}
	}
	count := len(reasons)
	switch reasons = slices.Compact(reasons); len(reasons) {
	case 0:
		return ""
	case 1:
		return fmt.Sprintf("%d skipped (%s)", count, output.OneLine(reasons[0]))
	}
	return fmt.Sprintf("%d skipped (see mainstay get backups -A)", count)
}

func (p *printer) backupTotals(s *BackupSummary) string {
	good := without(s.Claims, func(c backup.ClaimBackup) bool {
		return c.LastBackup == nil || c.Problem != "" || c.Skipped != ""
	})
	all := display.Plural(len(s.Claims), claimNoun(p.find, s.Claims))
	parts := []string{fmt.Sprintf("%d of %s backed up", len(good), all)}
	if skipped := skippedBackups(s.Claims); skipped != "" {
		parts = append(parts, skipped)
	}
	if c := s.Cluster; c != nil && c.LastBackup != nil {
		parts = append(parts, "cluster state "+output.Ago(c.LastBackup.Time, p.now))
	}
	return strings.Join(parts, " · ")
}

// transfers describes each transfer that no printed finding describes.
func (p *printer) transfers(all []Transfer) []output.Cell {
	all = without(all, func(t Transfer) bool { return p.explained(health.RefOf(t.task)) })
	return cellsOf(all, shownItems, "mainstay get volumetasks -A", func(t Transfer) output.Cell {
		claim := wording.Missing("claim", t.task.Namespace, t.task.Spec.Claim)
		kind := object.KindFor[*corev1.PersistentVolumeClaim]()
		if obj := p.find(kind, t.task.Namespace, t.task.Spec.Claim); obj != nil {
			claim = wording.Name(obj)
		}
		return output.Plain(output.OneLine(health.DescribeTask(claim, t.task)))
	})
}
