package session

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/durable"
)

// Modified is the type of a Pod's condition that says who has had a session in its running containers. The engine is
// not asked what has changed: it cannot tell a person's changes from those of the program.
const Modified corev1.PodConditionType = "mainstay.dev/Modified"

// differs follows the name of a visited container in messages.
const differs = " differs from its image: "

// maxNamed is how many visits of a container are listed, to keep the Pod's status small.
const maxNamed = 10

// visit is the first session of one kind that a user has had in a container.
type visit struct {
	Pod       types.UID `json:"pod"`
	Container string    `json:"container"`
	ID        string    `json:"id"` // of the container on the engine
	Kind      string    `json:"kind"`
	User      string    `json:"user"`
	At        time.Time `json:"at"`
}

func (v visit) String() string {
	return fmt.Sprintf("%s by %s at %s", v.Kind, v.User, v.At.UTC().Format(time.RFC3339))
}

// visits remembers visits for as long as their containers run, also across restarts of the agent.
type visits struct {
	path   string     // "" if nothing is saved
	adding sync.Mutex // held while the list is changed and saved

	mu   sync.Mutex
	list []visit // oldest first; replaced, never modified; guarded by mu
}

func loadVisits(dir string, log *slog.Logger) *visits {
	if dir == "" {
		return &visits{}
	}
	v := &visits{path: filepath.Join(dir, "sessions.json")}
	data, err := os.ReadFile(v.path)
	if err == nil {
		err = json.Unmarshal(data, &v.list)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		log.Warn("the record of earlier sessions is lost", "file", v.path, "err", err)
	}
	return v
}

func (v *visits) all() []visit {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.list
}

// containers returns the IDs of the containers that have had a visit.
func (v *visits) containers() (ids []string) {
	for _, old := range v.all() {
		ids = append(ids, old.ID)
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// add records a visit unless it is a repetition, and drops those for which over returns true.
func (v *visits) add(next visit, over func(visit) bool) (added bool, err error) {
	v.adding.Lock()
	defer v.adding.Unlock()
	same := func(old visit) bool { return old.ID == next.ID && old.Kind == next.Kind && old.User == next.User }
	if slices.ContainsFunc(v.all(), same) {
		return false, nil
	}
	list := append(slices.DeleteFunc(slices.Clone(v.all()), over), next)
	v.mu.Lock()
	v.list = list
	v.mu.Unlock()
	if v.path == "" {
		return true, nil
	}
	data, err := json.Marshal(list)
	if err != nil {
		return true, err
	}
	return true, errors.Join(os.MkdirAll(filepath.Dir(v.path), 0o700), durable.ReplaceFile(v.path, data))
}

// visit records that the user of a request has entered a container.
func (m *Manager) visit(q request, container, id, kind string) {
	next := visit{
		Pod:       q.pod.UID,
		Container: container,
		ID:        id,
		Kind:      kind,
		User:      q.user,
		At:        time.Now().Truncate(time.Second),
	}
	added, err := m.visits.add(next, func(old visit) bool {
		pod := m.agent.Pod(old.Pod)
		// Just after the agent's start, a Pod has no status yet.
		return pod == nil || pod.Status.Phase != "" && !old.lasts(&pod.Status)
	})
	if err != nil {
		m.log.Warn("a session is not recorded on disk", "pod", q.pod.Namespace+"/"+q.pod.Name, "err", err)
	}
	if added {
		m.agent.Changed(q.pod.UID)
		m.agent.Record(q.pod, "Modified", modifiedMessage([]visit{next}))
	}
}

// lasts reports whether the visited container is still running.
func (v visit) lasts(status *corev1.PodStatus) bool {
	id, _ := runningID(&corev1.Pod{Status: *status}, v.Container) // the ID is "" if it is not running
	return id == v.ID
}

// Describe adds the visits and debug containers of a Pod to its status, and returns the specs of the debug containers.
func (m *Manager) Describe(uid types.UID, status *corev1.PodStatus) []corev1.EphemeralContainer {
	if status.Phase == corev1.PodRunning && strings.Contains(status.Message, differs) {
		status.Message = "" // it was carried over from the last status
	}
	var own []visit
	for _, v := range m.visits.all() {
		if v.Pod == uid && v.lasts(status) {
			own = append(own, v)
		}
	}
	if len(own) > 0 {
		message := modifiedMessage(own)
		status.Conditions = append(status.Conditions, corev1.PodCondition{
			Type:               Modified,
			Status:             corev1.ConditionTrue,
			Reason:             "Session",
			Message:            message,
			LastTransitionTime: metav1.NewTime(own[0].At),
		})
		if status.Message == "" && status.Phase == corev1.PodRunning {
			status.Message = message // kubectl describe does not print the messages of conditions
		}
	}
	return m.describeDebuggers(uid, status)
}

// modifiedMessage lists visits by container.
func modifiedMessage(list []visit) string {
	var containers, parts []string
	texts := map[string][]string{}
	for _, v := range list {
		if texts[v.Container] == nil {
			containers = append(containers, v.Container)
		}
		texts[v.Container] = append(texts[v.Container], v.String())
	}
	for _, name := range containers {
		named := texts[name]
		if more := len(named) - maxNamed; more > 0 {
			named = append(named[:maxNamed], fmt.Sprintf("and %d more", more))
		}
		parts = append(parts, "container "+name+differs+strings.Join(named, ", "))
	}
	return strings.Join(parts, "; ")
}
