package session

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/atomicfile"
	"github.com/mainstay-cluster/mainstay/internal/display"
)

// Modified is the type of the Pod condition that says who has had a session in the Pod's running containers. The
// condition does not say what has changed, because the engine cannot tell a user's changes from the application's.
const Modified corev1.PodConditionType = "mainstay.dev/Modified"

// maxAccessesListed is how many accesses of a container are listed, to keep the Pod's status small.
const maxAccessesListed = 10

// access is the first session of one kind that a user has had in a container.
type access struct {
	Pod       types.UID `json:"pod"`
	Container string    `json:"container"`
	ID        string    `json:"id"` // the engine's container ID
	Kind      string    `json:"kind"`
	User      string    `json:"user"`
	At        time.Time `json:"at"`
}

func (v access) String() string {
	return fmt.Sprintf("%s by %s at %s", v.Kind, v.User, v.At.UTC().Format(time.RFC3339))
}

// accessLog remembers accesses for as long as their containers run, even across restarts of the agent.
type accessLog struct {
	path   string     // "" if nothing is saved
	adding sync.Mutex // held while the list is changed and saved

	mu   sync.Mutex
	list []access // oldest first; replaced, never modified; guarded by mu
}

func loadAccessLog(dir string, log *slog.Logger) *accessLog {
	if dir == "" {
		return &accessLog{}
	}
	v := &accessLog{path: filepath.Join(dir, "sessions.json")}
	err := atomicfile.ReadJSON(v.path, &v.list)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		log.Warn("cannot read the record of earlier sessions", "file", v.path, "err", err)
	}
	return v
}

func (v *accessLog) all() []access {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.list
}

// add records an access, and drops the accesses for which expired returns true. It does nothing if the access is a
// duplicate.
func (v *accessLog) add(next access, expired func(access) bool) (added bool, err error) {
	v.adding.Lock()
	defer v.adding.Unlock()
	same := func(old access) bool { return old.ID == next.ID && old.Kind == next.Kind && old.User == next.User }
	if slices.ContainsFunc(v.all(), same) {
		return false, nil
	}
	list := append(slices.DeleteFunc(slices.Clone(v.all()), expired), next)
	v.mu.Lock()
	v.list = list
	v.mu.Unlock()
	if v.path == "" {
		return true, nil
	}
	return true, atomicfile.WriteJSON(v.path, list)
}

// recordAccess records that the user of a request has accessed a container.
func (m *Manager) recordAccess(req request, container, id, kind string) {
	next := access{
		Pod:       req.pod.UID,
		Container: container,
		ID:        id,
		Kind:      kind,
		User:      req.user,
		At:        time.Now().Truncate(time.Second),
	}
	added, err := m.accesses.add(next, func(old access) bool {
		pod := m.agent.Pod(old.Pod)
		// Just after the agent's start, a Pod has no status yet.
		return pod == nil || pod.Status.Phase != "" && !old.containerRunning(&pod.Status)
	})
	if err != nil {
		m.log.Warn("cannot record a session on disk", "pod", req.pod.Namespace+"/"+req.pod.Name, "err", err)
	}
	if added {
		m.agent.Changed(req.pod.UID)
		m.agent.Record(req.pod, "Modified", modifiedMessage([]access{next}))
	}
}

// containerRunning reports whether the accessed container is still running.
func (v access) containerRunning(status *corev1.PodStatus) bool {
	id, _ := runningID(&corev1.Pod{Status: *status}, v.Container) // the ID is "" if it is not running
	return id == v.ID
}

// AddToStatus adds the accesses and debug containers of a Pod to its status, and returns the specs of the debug
// containers. previous is the status that was reported last.
func (m *Manager) AddToStatus(uid types.UID, previous, status *corev1.PodStatus) []corev1.EphemeralContainer {
	if status.Phase == corev1.PodRunning && status.Message == modifiedConditionMessage(previous) {
		status.Message = "" // the message was carried over from the previous status, and may be out of date
	}
	var accesses []access
	for _, v := range m.accesses.all() {
		if v.Pod == uid && v.containerRunning(status) {
			accesses = append(accesses, v)
		}
	}
	if len(accesses) > 0 {
		message := modifiedMessage(accesses)
		status.Conditions = append(status.Conditions, corev1.PodCondition{
			Type:               Modified,
			Status:             corev1.ConditionTrue,
			Reason:             "Session",
			Message:            message,
			LastTransitionTime: metav1.NewTime(accesses[0].At),
		})
		if status.Message == "" && status.Phase == corev1.PodRunning {
			status.Message = message // kubectl describe does not print the messages of conditions
		}
	}
	return m.describeDebuggers(uid, status)
}

// modifiedConditionMessage returns the message of the Modified condition, or "" if the status has none.
func modifiedConditionMessage(status *corev1.PodStatus) string {
	for _, c := range status.Conditions {
		if c.Type == Modified {
			return c.Message
		}
	}
	return ""
}

// modifiedMessage lists accesses by container.
func modifiedMessage(list []access) string {
	var containers, parts []string
	texts := map[string][]string{}
	for _, v := range list {
		if texts[v.Container] == nil {
			containers = append(containers, v.Container)
		}
		texts[v.Container] = append(texts[v.Container], v.String())
	}
	for _, name := range containers {
		entries := display.ListSome(texts[name], maxAccessesListed, ", ")
		parts = append(parts, "container "+name+" differs from its image: "+entries)
	}
	return strings.Join(parts, "; ")
}
