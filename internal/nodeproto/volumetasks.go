package nodeproto

import (
	"context"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// Paths of the endpoints for VolumeTasks. Only the leader serves them.
const (
	PathVolumeTask       = "/mainstay/v1/node/volume-task"
	PathVolumeTaskReport = "/mainstay/v1/node/volume-task-report"
)

// PathTransfers is the path prefix on an agent from which another agent copies a volume: PathTransfers{task UID}.
const PathTransfers = "/mainstay/v1/transfers/"

// TaskRef identifies a VolumeTask in one of its steps.
type TaskRef struct {
	Namespace string          `json:"namespace"`
	Name      string          `json:"name"`
	UID       types.UID       `json:"uid"`
	Step      object.TaskStep `json:"step"`
}

// VolumeTaskRequest asks for the details of a task. The node must be the task's Node or SourceNode.
type VolumeTaskRequest struct {
	Node string  `json:"node"`
	Task TaskRef `json:"task"`
}

// VolumeTaskResponse is what a node needs for a task.
type VolumeTaskResponse struct {
	Task    object.VolumeTask        `json:"task"`             // in its current step
	Volume  *corev1.PersistentVolume `json:"volume,omitempty"` // spec.volume, or the lost volume of a Restore
	Cluster string                   `json:"cluster"`
	Store   string                   `json:"store"` // tells two clusters of the same name apart

	SourceAddress string `json:"sourceAddress,omitempty"` // host:port of the agent of the task's spec.sourceNode

	Repository *Repository            `json:"repository,omitempty"` // nil for a Move or a Clone
	Keep       object.BackupRetention `json:"keep,omitzero"`
	// Pinned are the IDs of further backups that a Prune must keep.
	Pinned []string `json:"pinned,omitempty"`
	// WAL is what the servers know of the WAL for a Restore. It is nil if they cannot record its use.
	WAL *object.WALStatus `json:"wal,omitempty"`
	// AwaitsWAL means that a Restore must ask again before it begins.
	AwaitsWAL bool `json:"awaitsWAL,omitempty"`
	// Pods are the Pods on the node that use the claim of a Backup.
	Pods  []PodRef    `json:"pods,omitempty"`
	Hooks BackupHooks `json:"hooks,omitzero"`
	// OnlyNode means that no Pod on another node uses the claim of a Backup. Older servers never set it.
	OnlyNode bool `json:"onlyNode,omitempty"`
	// IsUrgent means that a Backup runs at normal priority, because data is unprotected or something waits for it.
	IsUrgent bool `json:"isUrgent,omitempty"`
}

// Repository is one restic repository. The agent never stores or logs it.
type Repository struct {
	Target   string `json:"target"` // as in object.BackupsSpec.Repository
	Path     string `json:"path"`   // below Target
	Password string `json:"password"`
	// Credentials is the data of the Secret that object.BackupsSpec names.
	Credentials map[string][]byte `json:"credentials,omitempty"`
}

// BackupHooks are the commands of a backup.
type BackupHooks struct {
	Before []BackupCommand `json:"before,omitempty"`
	After  []BackupCommand `json:"after,omitempty"`
	Dump   *BackupCommand  `json:"dump,omitempty"`
}

// ExitNoPipefail is the exit code of a dump command with a pipe, if no shell in its container has the option pipefail.
const ExitNoPipefail = 119

// BackupCommand runs in a container of a Pod on the node.
type BackupCommand struct {
	Pod         PodRef          `json:"pod"`
	Container   string          `json:"container"`
	Command     []string        `json:"command"`
	Timeout     metav1.Duration `json:"timeout"`
	IgnoreError bool            `json:"ignoreError,omitempty"`
}

// VolumeTaskReport replaces the status of a task. It is ignored if the task is gone, or the node is not its Node.
type VolumeTaskReport struct {
	Node   string                  `json:"node"`
	Task   TaskRef                 `json:"task"`
	Status object.VolumeTaskStatus `json:"status"`
}

// VolumeTask returns the details of a task. The error is apierrors.IsNotFound if the task is gone.
func (c *Client) VolumeTask(ctx context.Context, r VolumeTaskRequest) (VolumeTaskResponse, error) {
	return call[VolumeTaskResponse](ctx, c, PathVolumeTask, r, requestTimeout)
}

// ReportVolumeTask returns when the report is stored durably.
func (c *Client) ReportVolumeTask(ctx context.Context, r VolumeTaskReport) error {
	_, err := call[struct{}](ctx, c, PathVolumeTaskReport, r, requestTimeout)
	return err
}
