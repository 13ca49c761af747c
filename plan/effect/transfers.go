package effect

import (
	"cmp"
	"fmt"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/duration"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// Transfer is a claim that gets another volume, or that needs one and cannot get it.
type Transfer struct {
	Type      object.TaskType `json:"type"`
	Namespace string          `json:"namespace"`
	Claim     string          `json:"claim"`
	// Source is the claim, as namespace/name, whose data this one gets. It is "" if the data is the claim's own.
	Source string `json:"source,omitempty"`
	// Volume is the volume that is moved, cloned or rebound.
	Volume   string `json:"volume,omitempty"`
	FromNode string `json:"fromNode,omitempty"`
	ToNode   string `json:"toNode,omitempty"`
	Capacity string `json:"capacity,omitempty"`  // of Volume, if it is enforced
	Used     *int64 `json:"usedBytes,omitempty"` // of Volume; nil if unknown
	// Backup is the backup that is restored. It is nil if the cluster knows none that matches.
	Backup *RestoredBackup `json:"backup,omitempty"`
	// Released is the volume that the claim has had. It is kept like any released volume.
	Released string `json:"released,omitempty"`
	Undo     string `json:"undo,omitempty"`     // the line of a commit message that brings Released back
	Obstacle string `json:"obstacle,omitempty"` // why the transfer would not complete
	// RunAgain names the one-off Compose services that run again after a restore.
	RunAgain []string `json:"runAgain,omitempty"`
	Warning  string   `json:"warning,omitempty"` // names those that are newer than the restored data
	// ComposeName is set for the volume of a Compose project: see composeview.VolumeName.
	ComposeName string `json:"composeName,omitempty"`
}

// LossAccepted is the Type of a Transfer in which a claim keeps its volume, and a commit accepts what that lacks.
const LossAccepted object.TaskType = "AcceptDataLoss"

const lossAcceptedText = "keeps its present data, and its loss is no longer reported"

// RestoredBackup describes the backup that a Transfer restores.
type RestoredBackup struct {
	ID         string    `json:"id"`
	Time       time.Time `json:"time"`
	AgeSeconds int64     `json:"ageSeconds"`         // when the plan was computed
	IsFuture   bool      `json:"isFuture,omitempty"` // the clock of its node was ahead
	Bytes      int64     `json:"bytes,omitempty"`
	// WALUntil is the time to which PostgreSQL's write-ahead log rolls the backup forward, if it does.
	WALUntil *metav1.Time `json:"walUntil,omitempty"`
}

// Name returns the claim as people and commit messages name it.
func (t *Transfer) Name() string { return cmp.Or(t.ComposeName, t.Namespace+"/"+t.Claim) }

// Describe says what happens to the claim's data, such as "moves from node n1 to node n2 (1.5 GiB)".
func (t *Transfer) Describe() string {
	switch {
	case t.Obstacle != "":
		return t.describeObstacle() + ": " + t.Obstacle
	case t.Warning != "":
		return t.describeOutcome() + "; then " + display.FirstFew(t.RunAgain) + " will run again. Warning: " + t.Warning
	case len(t.RunAgain) > 0:
		return t.describeOutcome() + "; then " + display.FirstFew(t.RunAgain) + " will run again"
	}
	return t.describeOutcome()
}

func (t *Transfer) describeOutcome() string {
	switch t.Type {
	case LossAccepted:
		return lossAcceptedText
	case object.TaskMove:
		return fmt.Sprintf("moves from node %s to node %s (%s)", t.FromNode, t.ToNode, t.size())
	case object.TaskClone:
		return fmt.Sprintf("is cloned from %s to node %s (%s)", t.origin(), t.ToNode, t.size())
	case object.TaskRebind:
		return fmt.Sprintf("takes over %s (%s)", t.origin(), t.size())
	}
	return fmt.Sprintf("is restored on node %s from %s", t.ToNode, t.describeBackup())
}

func (t *Transfer) describeObstacle() string {
	switch {
	case t.Type == object.TaskMove:
		return fmt.Sprintf("cannot move from node %s (%s)", t.FromNode, t.size())
	case t.Type == object.TaskClone:
		return "cannot be cloned from " + t.origin()
	case t.Type == object.TaskRebind:
		return "cannot take over " + t.origin()
	}
	return "cannot be restored"
}

func (t *Transfer) origin() string {
	if t.Source == "" {
		return "volume " + t.Volume
	}
	return "the volume of " + t.Source
}

func (t *Transfer) size() string {
	if t.Used == nil && t.Capacity == "" {
		return "size unknown"
	}
	if t.Used == nil {
		return "up to " + t.Capacity
	}
	return volumes.FormatBytes(*t.Used)
}

func (t *Transfer) describeBackup() string {
	of := ""
	if t.Source != "" {
		of = " of " + t.Source
	}
	b := t.Backup
	if b == nil {
		return "a backup" + of + ", if the repository has one; the cluster knows none that matches"
	}
	details := duration.HumanDuration(time.Duration(b.AgeSeconds)*time.Second) + " old"
	if b.IsFuture {
		details = "dated in the future"
	}
	if b.Bytes > 0 {
		details += ", " + volumes.FormatBytes(b.Bytes)
	}
	taken := b.Time.UTC().Format(time.RFC3339)
	return fmt.Sprintf("backup %s%s, taken at %s (%s)%s", b.ID, of, taken, details, object.WALSuffix(b.WALUntil))
}

// addTransfer records a transfer. Its details may be about nodes, volumes, Pods, backups and other namespaces, so those
// who may read only the claim get a summary (P14).
func (r *recorder) addTransfer(t *Transfer) {
	summary := map[object.TaskType]string{
		object.TaskMove:    "moves to another node",
		object.TaskClone:   "is cloned from another claim",
		object.TaskRebind:  "takes over an existing volume",
		object.TaskRestore: "is restored from a backup",
		LossAccepted:       lossAcceptedText,
	}[t.Type]
	if t.Obstacle != "" {
		summary = "needs another volume, but cannot get it"
	}
	noun := "Claim"
	if t.ComposeName != "" {
		noun = "Volume"
	}
	r.warn(scopeFor[*corev1.PersistentVolumeClaim](t.Namespace), noun+" "+t.Name()+" "+summary)
	details := t.Describe()
	if t.Undo != "" {
		details += "; to undo that, commit " + t.Undo
	}
	if details != summary {
		r.warn(wildcardScope, noun+" "+t.Name()+" "+details)
	}
}
