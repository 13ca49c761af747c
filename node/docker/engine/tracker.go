package engine

import (
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/docker/docker/api/types/container"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/node/host"
)

// trackedDir is the directory in the data directory with a file for each trackedContainer, named by its ID.
const trackedDir = "containers"

// trackedContainer is enough to find and stop a container without the engine. It holds no secret.
type trackedContainer struct {
	Labels      map[string]string `json:"labels"`
	Cgroup      string            `json:"cgroup"`
	StopSignal  string            `json:"stopSignal,omitempty"`
	StopSeconds int               `json:"stopSeconds,omitempty"`

	signalOnce sync.Once
	signaledAt time.Time // set by signalOnce
}

func newTrackedContainer(config *container.Config, cgroup string) *trackedContainer {
	labels := maps.Clone(config.Labels)
	maps.DeleteFunc(labels, func(name, _ string) bool {
		return name == LabelSpecHash || !strings.HasPrefix(name, "mainstay.dev/")
	})
	labels[labelManifest] = JSONLabel(outlineOf(StoredSpecIn(config).Pod))
	c := &trackedContainer{Labels: labels, Cgroup: cgroup, StopSignal: config.StopSignal}
	if config.StopTimeout != nil {
		c.StopSeconds = *config.StopTimeout
	}
	return c
}

// outlineOf returns what an agent needs to stop a Pod, and to keep others from its claims until then.
func outlineOf(p *corev1.Pod) *corev1.Pod {
	outline := &corev1.Pod{}
	outline.Namespace, outline.Name = p.Namespace, p.Name
	outline.Spec.TerminationGracePeriodSeconds = p.Spec.TerminationGracePeriodSeconds
	for _, v := range p.Spec.Volumes {
		if v.PersistentVolumeClaim != nil {
			outline.Spec.Volumes = append(outline.Spec.Volumes, v)
		}
	}
	return outline
}

func (c *trackedContainer) hasProcesses() bool { return len(host.CgroupProcesses(c.Cgroup)) > 0 }

// hasLabels evaluates the engine's label filters, each written as key or key=value.
func (c *trackedContainer) hasLabels(filters []string) bool {
	for _, filter := range filters {
		name, want, needsValue := strings.Cut(filter, "=")
		got, isSet := c.Labels[name]
		if !isSet || needsValue && got != want {
			return false
		}
	}
	return true
}

// tracker remembers the containers that have been seen running. Its files are not synced, because no container outlives
// a crash of the host. Safe for concurrent use.
type tracker struct {
	dir string

	mu   sync.Mutex
	byID map[string]*trackedContainer // guarded by mu
}

// loadTracker skips files that it cannot read. The next list records their containers again.
func loadTracker(dataDir, cluster string) *tracker {
	t := &tracker{dir: filepath.Join(dataDir, trackedDir), byID: map[string]*trackedContainer{}}
	files, _ := os.ReadDir(t.dir)
	for _, file := range files {
		text, _ := os.ReadFile(filepath.Join(t.dir, file.Name()))
		c := &trackedContainer{}
		isValid := json.Unmarshal(text, c) == nil && strings.Contains(c.Cgroup, file.Name())
		if isValid && c.Labels[LabelCluster] == cluster {
			t.byID[file.Name()] = c
		}
	}
	return t
}

// Get returns nil for an unknown container.
func (t *tracker) Get(id string) *trackedContainer {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.byID[id]
}

func (t *tracker) all() map[string]*trackedContainer {
	t.mu.Lock()
	defer t.mu.Unlock()
	return maps.Clone(t.byID)
}

// add remembers a container. After an error, only this process knows it.
func (t *tracker) add(id string, c *trackedContainer) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.byID[id] = c
	if err := os.MkdirAll(t.dir, 0o700); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(t.dir, id), []byte(JSONLabel(c)), 0o600)
}

func (t *tracker) forget(id string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.byID, id)
	_ = os.Remove(filepath.Join(t.dir, id)) // otherwise the next agent removes it
}
