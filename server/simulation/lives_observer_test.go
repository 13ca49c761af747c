package simulation

import (
	"cmp"
	"context"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/node/runtime/runtimetest"
)

// observer watches the engines of a life. It fails the test if a healthy container is stopped without need (P4), or if
// an application gets a volume that lacks one of its writes (P13), or another generated password.
type observer struct {
	t       *testing.T
	cluster *lifeCluster

	mu         sync.Mutex
	mayRestart map[string]bool        // the applications that commits have changed since everything last ran
	minWeb     int                    // how many Pods of web must keep running; it has maxUnavailable: 0
	lostConfig bool                   // the store was lost while old Pods may have needed a removed ConfigMap
	data       map[string]nodeVolume  // by claim, or by application if its claim can be renamed
	writes     map[string]string      // what each of these volumes must hold
	writers    map[types.UID][]string // the keys of data that each Pod has used
	lastBackup time.Time
	generated  string          // the chart's password, as a variable of the environment
	goingDown  string          // the node that shuts down, if any
	mayLeave   map[string]bool // the nodes in trouble whose Pods another node can take
}

type nodeVolume struct{ node, name string }

type container struct {
	node, id   string
	app, image string
	pod        types.UID
}

func newObserver(t *testing.T, cluster *lifeCluster) *observer {
	o := &observer{t: t, cluster: cluster, mayRestart: map[string]bool{}, data: map[string]nodeVolume{}}
	o.writes, o.writers = map[string]string{}, map[types.UID][]string{}
	o.mayLeave = map[string]bool{}
	for name, n := range cluster.nodes {
		n.engine.Behave(func(c runtime.ContainerConfig) runtimetest.Behaviour {
			o.starting(name, c)
			return behaviourOf(c)
		})
		n.engine.Intercept(func(_ context.Context, call runtimetest.Call) error {
			if slices.Contains([]string{"StopContainer", "RemovePod", "EndSandbox"}, call.Method) {
				o.stopping(call.UID)
			}
			return nil
		})
	}
	return o
}

// expect records which Pods a commit may stop.
func (o *observer) expect(old, next variables) {
	o.mu.Lock()
	defer o.mu.Unlock()
	differs := func(name string) bool { return old[name] != next[name] }
	drains := slices.ContainsFunc(lifeNodes, differs)
	for app, names := range restartsFor {
		shrinks := next.replicas(app) < old.replicas(app)
		mayRollBack := next["rollback"] == "true" && next.replicas(app) != old.replicas(app)
		if drains || shrinks || mayRollBack || slices.ContainsFunc(names, differs) {
			o.mayRestart[app] = true
		}
	}
	if o.minWeb = min(o.minWeb, next.replicas("web")); drains {
		o.minWeb = 0
	}
}

// disturb records that containers are killed, so a rollout may count on one that no longer runs.
func (o *observer) disturb() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.minWeb = 0
}

func (o *observer) setShuttingDown(node string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.goingDown = node
}

// rebuilt records that the store is lost.
func (o *observer) rebuilt() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.lostConfig = len(o.mayRestart) > 0
}

// atRest records that everything runs as v declares it.
func (o *observer) atRest(v variables) {
	o.mu.Lock()
	defer o.mu.Unlock()
	clear(o.mayRestart)
	o.minWeb = v.replicas("web")
	o.lostConfig = false
}

func (o *observer) mayLackOldConfig() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.lostConfig
}

func (o *observer) starting(node string, c runtime.ContainerConfig) {
	o.mu.Lock()
	defer o.mu.Unlock()
	app := c.Pod.Labels["app"]
	if app == "backup" && !isBrokenImage(c.Container.Image) {
		o.lastBackup = time.Now()
	}
	for _, variable := range c.Env {
		if app == "cache" && strings.HasPrefix(variable, "PASSWORD=") {
			if o.generated = cmp.Or(o.generated, variable); variable != o.generated {
				o.t.Errorf("Pod %s starts with another generated password", c.Pod.Name)
			}
		}
	}
	for owner, volume := range c.Volumes {
		if app == "files" {
			owner = app
		}
		_, err := os.Stat(filepath.Join(o.cluster.nodes[node].volumes, volume.Name))
		if err != nil && o.writes[owner] == "" {
			continue // the engine looks at the image before it creates a new volume
		}
		o.data[owner] = nodeVolume{node, volume.Name}
		if got, _ := os.ReadFile(o.fileOf(owner)); string(got) != o.writes[owner] {
			o.t.Errorf("Pod %s finds %q in volume %v, want %q", c.Pod.Name, got, o.data[owner], o.writes[owner])
		}
		o.writers[c.Pod.UID] = append(o.writers[c.Pod.UID], owner)
		o.write(owner)
	}
}

func (o *observer) fileOf(owner string) string {
	volume := o.data[owner]
	return filepath.Join(o.cluster.nodes[volume.node].volumes, volume.name, "writes")
}

// write changes the data of an owner. Pods do so when they start and when they stop. The caller holds mu.
func (o *observer) write(owner string) {
	if _, exists := o.data[owner]; !exists {
		return
	}
	o.writes[owner] += "x"
	if err := os.WriteFile(o.fileOf(owner), []byte(o.writes[owner]), 0o600); err != nil {
		o.t.Error(err)
	}
}

func (o *observer) stopping(pod types.UID) {
	healthy := o.healthyContainers("")
	i := slices.IndexFunc(healthy, func(c container) bool { return c.pod == pod })
	if i < 0 {
		return
	}
	app, now := healthy[i].app, time.Now().Format(time.TimeOnly)
	left := len(o.healthyContainers(app)) - 1
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, owner := range o.writers[pod] {
		o.write(owner)
	}
	switch {
	case healthy[i].node == o.goingDown:
	case o.mayLeave[healthy[i].node] && len(o.writers[pod]) == 0 && app != "logs": // neither data nor a daemon
	case !o.mayRestart[app]:
		o.t.Errorf("%s: a healthy Pod of %s is stopped, although no commit has changed it (P4, P18)", now, app)
	case app == "web" && left < o.minWeb:
		o.t.Errorf("%s: a healthy Pod of web is stopped, although only %d of %d are left", now, left, o.minWeb)
	}
}

// healthyContainers lists the healthy containers of one long-running application, or of all applications if app is "".
func (o *observer) healthyContainers(app string) (healthy []container) {
	for _, name := range lifeNodes {
		pods, _ := o.cluster.nodes[name].engine.Pods(context.Background()) // it cannot fail
		for _, p := range pods {
			its := p.Pod.Labels["app"]
			for _, c := range p.Containers {
				wanted := its == app || app == "" && restartsFor[its] != nil
				if wanted && c.State == runtime.Running && !isBrokenImage(c.Image) {
					healthy = append(healthy, container{name, c.ID, its, c.Image, p.Pod.UID})
				}
			}
		}
	}
	return healthy
}

func (o *observer) backedUpSince(since time.Time) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.lastBackup.After(since)
}

func (o *observer) volumes() map[string]nodeVolume {
	o.mu.Lock()
	defer o.mu.Unlock()
	return maps.Clone(o.data)
}

func (o *observer) volumeOf(owner string) (nodeVolume, bool) {
	volume, ok := o.volumes()[owner]
	return volume, ok
}

// forget records that a commit deletes data.
func (o *observer) forget(owner string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	delete(o.data, owner)
	delete(o.writes, owner)
}

func (o *observer) exists(volume nodeVolume) bool {
	all, _ := o.cluster.nodes[volume.node].engine.Volumes(context.Background()) // it cannot fail
	return slices.ContainsFunc(all, func(v corev1.PersistentVolume) bool { return v.Name == volume.name })
}

func (o *observer) checkDataIsKept() {
	for owner, volume := range o.volumes() {
		if !o.exists(volume) {
			o.t.Errorf("the data of %s is gone", owner)
		}
	}
}
