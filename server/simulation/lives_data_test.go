package simulation

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/manifest/clusterkey"
	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/node/runtime/runtimetest"
	"github.com/mainstay-cluster/mainstay/state"
)

// TestRandomLivesOfData loses and returns disks, nodes and servers under two applications with backups. After each
// step, every acknowledged write is in the volume in use, or a finding names its loss (P13).
func TestRandomLivesOfData(t *testing.T) {
	t.Parallel()
	forEachSeed(t, func(t *testing.T, seed uint64) {
		inDataLife(t, seed, func(l *dataLife) {
			for range *lifeSteps {
				l.randomDataStep()
			}
		})
	})
}

var (
	dataNodes = []string{"n1", "n2", "n3"}
	dataApps  = []string{"db", "files"}
)

const (
	backupInterval = 5 * time.Minute
	dataSettings   = `
apiVersion: mainstay.dev/v1alpha1
kind: Cluster
metadata: {name: lives}
spec:
  alerts: {receivers: [{name: team, type: json, secretRef: {name: alerts}}]}
  backups: {repository: "${target}", schedule: "@every ${interval}", keep: {last: 3}}
  keepVolumes: 20m
`
)

// dataLife is a life with the repository in testdata/data-life.yaml.
type dataLife struct {
	*life
	mounts sync.Map // the directory of each Pod's volume, by UID

	moreFiles map[string]string                                   // of the repository
	behave    func(runtime.ContainerConfig) runtimetest.Behaviour // may be nil

	down     map[string]bool     // the nodes that are off
	written  map[string][]string // each application's acknowledged writes, except those that a commit has given up
	content  map[string][]string // what its volume had after the last write
	backedUp map[string][]string // what a backup of that data is known to have
}

// inDataLife runs steps in virtual time, once both applications have data and a backup.
func inDataLife(t *testing.T, seed uint64, steps func(*dataLife)) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		l := &dataLife{
			life:     &life{t: t, random: rand.New(rand.NewPCG(seed, 13)), repo: newLifeRepo(t)},
			down:     map[string]bool{},
			written:  map[string][]string{},
			content:  map[string][]string{},
			backedUp: map[string][]string{},
		}
		l.key = newLifeKey(t)
		l.current = variables{"db.claim": "data-db-0", "files.claim": "files", "target": t.TempDir()}
		l.current["interval"] = backupInterval.String()
		l.cluster = newLifeCluster(t, l.repo.dir, l.key)
		l.cluster.nodes["n3"] = &lifeNode{}
		for _, name := range dataNodes {
			l.replaceMachine(name)
		}
		if hasThreeServers(seed) {
			l.cluster.useThreeServers()
		}
		l.pushChange("begin")
		l.cluster.start()
		defer l.explainFailure()
		l.expectAllWrites()
		l.awaitBackups()
		steps(l)
	})
}

// replaceMachine gives the name of a node that is off to an empty machine.
func (l *dataLife) replaceMachine(name string) {
	n, dir := l.cluster.nodes[name], l.t.TempDir()
	n.engine, n.dataDir = runtimetest.NewFake("app:1"), l.t.TempDir()
	n.engine.SetVolumeDir(dir)
	n.engine.Behave(func(c runtime.ContainerConfig) runtimetest.Behaviour {
		for _, volume := range c.Volumes {
			l.mounts.Store(c.Pod.UID, filepath.Join(dir, volume.Name))
		}
		if l.behave != nil {
			return l.behave(c)
		}
		return runtimetest.Behaviour{}
	})
}

// pushChange commits the current variables. A cluster that runs must accept them.
func (l *dataLife) pushChange(subject string, trailers ...string) {
	l.note("commit %q %v", subject, trailers)
	manifests, err := os.ReadFile("testdata/data-life.yaml")
	must(l.t, err)
	expand := func(text string) []byte {
		return []byte(os.Expand(text, func(name string) string { return l.current[name] }))
	}
	time.Sleep(time.Second) // a line counts only in a commit that is newer than the active one
	files := map[string][]byte{
		"apps.yaml":     expand(string(manifests)),
		"mainstay.yaml": expand(dataSettings),
		clusterkey.Path: l.key.clusterKey,
	}
	for name, text := range l.moreFiles {
		files[name] = []byte(text)
	}
	l.repo.commit(files, subject+"\n\n"+strings.Join(trailers, "\n"))
	s := l.cluster.server.Load()
	if s == nil {
		return
	}
	s.PollNow(l.t.Context())
	must(l.t, s.Store.AwaitFor(l.t.Context(), time.Minute, func(r state.Reader) bool { return l.headIn(r) != nil }))
	if revision := l.headIn(l.view()); revision == nil || revision.IsRejectedOrHeld() {
		l.t.Fatalf("the commit is refused: %+v", revision)
	}
}

func (l *dataLife) claimOf(app string) state.Key {
	return state.Key{Namespace: "default", Name: l.current[app+".claim"]}
}

func (l *dataLife) volumeOf(app string) *corev1.PersistentVolume {
	return volumes.LastVolume(l.view(), l.claimOf(app))
}

func (l *dataLife) nodeOf(app string) string { return provision.VolumeNode(l.volumeOf(app)) }

// fileInUse returns the file in which an application's Ready Pod stores its writes, or "" if it has no such Pod.
func (l *dataLife) fileInUse(app string) string {
	for pod := range state.List[*corev1.Pod](l.view(), "") {
		if pod.Labels["app"] != app || !podstatus.PodReady(pod) || pod.DeletionTimestamp != nil {
			continue
		}
		if dir, ok := l.mounts.Load(pod.UID); ok && l.isRunning(pod) {
			return filepath.Join(dir.(string), "writes")
		}
	}
	return ""
}

func (l *dataLife) isRunning(pod *corev1.Pod) bool {
	pods, _ := l.cluster.nodes[pod.Spec.NodeName].engine.Pods(context.Background()) // it cannot fail
	for _, p := range pods {
		for _, c := range p.Containers {
			if p.Pod.UID == pod.UID && c.State == runtime.Running {
				return true
			}
		}
	}
	return false
}

func (l *dataLife) read(app string) []string {
	text, _ := os.ReadFile(l.fileInUse(app)) // a new volume has no file
	return strings.Fields(string(text))
}

// awaitRest waits until both applications run, and no volume is being replaced.
func (l *dataLife) awaitRest() {
	isAtRest := func() bool {
		for task := range state.List[*object.VolumeTask](l.view(), "") {
			if task.Spec.Type.IsTransfer() {
				return false
			}
		}
		hasSurplusPods := state.Len[*corev1.Pod](l.view()) > len(dataApps)
		return l.isBuilt() && !hasSurplusPods && l.fileInUse("db") != "" && l.fileInUse("files") != ""
	}
	if !l.await(recoveryLimit, isAtRest) {
		l.t.Fatal("the applications do not recover")
	}
}

// expectAllWrites checks that the last step has changed no application's data.
func (l *dataLife) expectAllWrites() {
	l.awaitRest()
	for _, app := range dataApps {
		if got := l.read(app); !slices.Equal(got, l.content[app]) {
			l.t.Fatalf("%s has %v, want %v", app, got, l.content[app])
		}
	}
	l.checkAndWrite()
}

// expectBackups checks that each application has an earlier state of its data, and at least its last known backup.
func (l *dataLife) expectBackups() {
	l.awaitRest()
	for _, app := range dataApps {
		if got := l.read(app); !hasPrefix(l.content[app], got) || !hasPrefix(got, l.backedUp[app]) {
			l.t.Fatalf("%s has %v, want a state between %v and %v", app, got, l.backedUp[app], l.content[app])
		}
	}
	l.checkAndWrite()
}

func hasPrefix(writes, prefix []string) bool {
	return len(prefix) <= len(writes) && slices.Equal(writes[:len(prefix)], prefix)
}

// checkAndWrite checks that a finding names each write that is lost. Then each application that runs writes the time.
func (l *dataLife) checkAndWrite() {
	time.Sleep(2 * time.Second)
	synctest.Wait()
	for backup := range state.List[*object.Backup](l.view(), "default") {
		if vanished := backup.Status.Vanished; vanished != nil { // no step deletes a backup
			l.t.Fatalf("the backups %v of %s count as vanished", vanished.IDs, backup.Name)
		}
	}
	for _, app := range dataApps {
		if l.fileInUse(app) == "" {
			continue
		}
		got := l.read(app)
		for _, write := range l.written[app] {
			if !slices.Contains(got, write) && !l.isReported(app, write) {
				l.t.Fatalf("%s has lost the write of %s, and health says %q", app, write, l.finding(app))
			}
		}
		write := time.Now().UTC().Format(time.RFC3339)
		l.written[app], l.content[app] = append(l.written[app], write), append(got, write)
		must(l.t, os.WriteFile(l.fileInUse(app), []byte(strings.Join(l.content[app], "\n")), 0o600))
	}
}

func (l *dataLife) isReported(app, write string) bool {
	at, err := time.Parse(time.RFC3339, write)
	must(l.t, err)
	return slices.ContainsFunc(volumes.DataLosses(l.volumeOf(app)), func(loss object.DataLoss) bool {
		isNamed := strings.Contains(l.finding(app), loss.Until.Format(time.RFC3339))
		return isNamed && !at.Before(loss.From) && !at.After(loss.Until)
	})
}

// finding returns what health says about the data that an application has lost, or "".
func (l *dataLife) finding(app string) string {
	for _, f := range l.cluster.server.Load().Health.Current().Report(nil).Findings {
		if f.Reason == health.ReasonDataLost && f.Root.Name == l.claimOf(app).Name {
			return f.Cause
		}
	}
	return ""
}

// giveUpLostWrites records that a commit has asked for the data that an application has now.
func (l *dataLife) giveUpLostWrites(app string) {
	l.awaitRest()
	l.written[app], l.content[app] = l.read(app), l.read(app)
}

func (l *dataLife) explainFailure() {
	if !l.t.Failed() || l.cluster.server.Load() == nil {
		return
	}
	lines := l.journal
	for _, f := range l.cluster.server.Load().Health.Current().Report(nil).Findings {
		lines = append(lines, "finding: "+f.Cause)
	}
	for v := range state.List[*corev1.PersistentVolume](l.view(), "") {
		lines = append(lines, fmt.Sprintf("volume %s of %s: %s %s %v",
			v.Name, v.Spec.ClaimRef.Name, v.Status.Phase, v.Status.Reason, v.Annotations))
	}
	for backup := range state.List[*object.Backup](l.view(), "default") {
		for _, s := range backup.Status.Snapshots {
			lines = append(lines, fmt.Sprintf("backup %s of %s: %v %s %d",
				s.ID, backup.Name, s.Time, s.History, s.Generation))
		}
	}
	l.t.Log(strings.Join(lines, "\n"))
	if testing.Verbose() {
		l.t.Log(l.cluster.output.Drain())
	}
}
