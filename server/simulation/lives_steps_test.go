package simulation

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// lifeStep does one thing to a cluster. verify may be nil. It is called if the cluster is then left alone, and
// everything runs.
type lifeStep func(l *life) (verify func())

// pickStep returns a random step.
func (l *life) pickStep() lifeStep {
	var weighted []lifeStep
	for _, s := range []struct {
		weight int
		step   lifeStep
	}{
		{9, (*life).edit},
		{3, (*life).editChart},
		{2, (*life).editProject},
		{2, (*life).shareVolume},
		{2, (*life).interruptBuild},
		{4, (*life).breakImage},
		{4, (*life).revert},
		{2, (*life).removeOrAdd},
		{2, (*life).drain},
		{3, (*life).interruptMove},
		{2, (*life).renameClaim},
		{1, (*life).runBackup},
		{1, (*life).deleteData},
		{1, (*life).mistake},
		{2, (*life).killContainer},
		{1, (*life).changeLeader},
		{1, (*life).restartAgent},
		{2, (*life).loseAgent},
		{2, (*life).runLow},
		{2, (*life).reboot},
		{2, (*life).rebuild},
	} {
		weighted = append(weighted, slices.Repeat([]lifeStep{s.step}, s.weight)...)
	}
	return pick(l, weighted...)
}

func pick[T any](l *life, from ...T) T { return from[l.random.IntN(len(from))] }

func (l *life) pickApp(more ...string) string {
	return pick(l, append(slices.Sorted(maps.Keys(restartsFor)), more...)...)
}

// maxBackupMinutes is the longest interval of the CronJob.
const maxBackupMinutes = 5

// edited returns the current variables with up to n harmless changes.
func (l *life) edited(n int) variables {
	next := l.current
	for range n {
		name := pick(l, l.pickApp("migrate", "backup")+".image", l.pickApp()+".image",
			"level", "banner", "password", "greeting", "web.replicas", "api.replicas", "db.replicas", "db.size",
			"api.cpu", "web.minReady", "backup.minutes", pick(l, chartVariables...))
		value := 1 + l.random.IntN(3)
		switch name {
		case "web.minReady":
			value = (value - 1) * 20
		case "backup.minutes":
			value = maxBackupMinutes + 1 - value
		}
		next = next.with(name, strconv.Itoa(value))
	}
	return next
}

func (l *life) edit() func() { return l.commit(l.edited(1+l.random.IntN(3)), "edit") }

// chartVariables upgrade the chart, change its values and its certificate, and replace that certificate's CA.
var chartVariables = []string{"cache.version", "cache.image", "cache.host", "cache.ca"}

func (l *life) editChart() func() {
	return l.commit(l.current.with(pick(l, chartVariables...), strconv.Itoa(2+l.random.IntN(2))), "edit")
}

// editProject changes the Compose file, its .env or a file that it mounts, or does what `mainstay restart` does.
func (l *life) editProject() func() {
	name, value := pick(l, "notes.image", "password", "banner", "notes.restart"), strconv.Itoa(2+l.random.IntN(2))
	if name == "notes.restart" {
		value = "restarted_at: '" + time.Now().UTC().Format(time.RFC3339) + "'"
	}
	return l.commit(l.current.with(name, value), "edit")
}

// shareVolume declares a volume shared or not, perhaps together with a new release of the service that writes to it.
func (l *life) shareVolume() func() {
	next := l.current.with("gallery.shared", pick(l, "true", "false"))
	return l.commit(next.with("gallery.image", pick(l, "1", "2", "3")), "edit")
}

// interruptBuild pushes new source code, and takes another step while it is built.
func (l *life) interruptBuild() func() {
	l.commit(l.current.with("site.image", strconv.Itoa(4+len(l.journal))), "change the source")
	l.healthy = false
	time.Sleep(time.Duration(l.random.Int64N(int64(12 * time.Second))))
	step := pick(l, (*life).drain, (*life).edit, (*life).revert, (*life).changeLeader, (*life).restartAgent,
		(*life).reboot, (*life).rebuild)
	step(l)
	return nil
}

func (l *life) breakImage() func() {
	name := l.pickApp("web", "migrate", "migrate", "backup") + ".image"
	return l.commit(l.edited(l.random.IntN(4)).with(name, pick(l, brokenTags...)), "break")
}

func (l *life) revert() func() {
	if len(l.history) == 0 {
		return l.commit(l.lastGood, "revert")
	}
	return l.commit(pick(l, l.lastGood, l.history[len(l.history)-1], pick(l, l.history...)), "revert")
}

func (l *life) removeOrAdd() func() {
	app := l.pickApp("backup", "db", "files")
	if l.current.has(app) {
		return l.commit(l.current.with(app+".removed", "yes"), "remove")
	}
	return l.commit(l.current.with(app+".removed", ""), "add")
}

// drain drains a node, or ends the drain.
func (l *life) drain() func() {
	if i := slices.IndexFunc(lifeNodes, l.current.drains); i >= 0 {
		return l.commit(l.current.with(lifeNodes[i], ""), "end the drain")
	}
	return l.commit(l.current.with(pick(l, lifeNodes...), drainedSpec), "drain")
}

const drainedSpec = "unschedulable: true, taints: [{key: repair, effect: NoExecute}]"

// interruptMove drains the node of a volume, and takes another step while the volume moves.
func (l *life) interruptMove() func() {
	volume, ok := l.observer.volumeOf(pick(l, "files", "data-db-0"))
	if !ok || slices.ContainsFunc(lifeNodes, l.current.drains) {
		return l.drain()
	}
	l.commit(l.current.with(volume.node, drainedSpec), "drain")
	l.healthy = false
	time.Sleep(time.Duration(l.random.Int64N(int64(4 * peerLatency))))
	step := pick(l, (*life).drain, (*life).edit, (*life).changeLeader, (*life).restartAgent, (*life).reboot,
		(*life).rebuild)
	step(l)
	return nil
}

// runBackup does what `mainstay run` does.
func (l *life) runBackup() func() {
	request := object.RunRequestedAnnotation + ": '" + time.Now().UTC().Format(time.RFC3339) + "'"
	return l.commit(l.current.with("backup.request", request), "run the CronJob")
}

// renameClaim gives a volume to a claim of a new name.
func (l *life) renameClaim() func() {
	volume, ok := l.observer.volumeOf("files")
	if !ok {
		return l.edit()
	}
	next := l.current.with("files.claim", strconv.Itoa(1+len(l.journal)))
	return l.commit(next.with("files.volume", "volumeName: "+volume.name), "rename a claim")
}

// deleteData removes an application, and deletes its data with the same commit or the next.
func (l *life) deleteData() func() {
	volume, ok := l.observer.volumeOf("files")
	if !ok || !l.healthy || !l.current.has("files") {
		return l.edit()
	}
	next := l.current.with("files.removed", "yes").with("files.volume", "")
	if l.random.IntN(2) == 0 {
		l.commit(next, "remove")
		l.settle()
	}
	l.observer.forget("files")
	l.commit(next, "delete data\n\nDelete-Volume: shop/files-"+next["files.claim"])
	l.history = nil // earlier commits may name the volume
	l.settle()
	if !l.await(recoveryLimit, func() bool { return !l.observer.exists(volume) }) {
		l.t.Errorf("volume %s is not deleted", volume.name)
	}
	return nil
}

// mistake commits something that must be rejected or held.
func (l *life) mistake() func() {
	if l.random.IntN(2) == 0 {
		l.commitMistake(l.edited(2).with("rollback", "perhaps"), "a typo")
		return nil
	}
	next := l.current
	others := []string{"shop", "backup", "blog", "photos", "substituted", "report", "sources"}
	for _, app := range slices.AppendSeq(others, maps.Keys(restartsFor)) {
		next = next.with(app+".removed", "yes")
	}
	l.commitMistake(next, "delete everything")
	return nil
}

func (l *life) killContainer() func() {
	app := l.pickApp("web", "web")
	l.note("kill the containers of %s", app)
	l.observer.disturb()
	for _, c := range l.observer.healthyContainers(app) {
		l.cluster.nodes[c.node].engine.Kill(c.id, 137)
	}
	return nil
}

// downtime waits while a process is stopped, sometimes for longer than a node may be silent.
func (l *life) downtime() { time.Sleep(pick(l, time.Second, 5*time.Second, 30*time.Second)) }

func (l *life) changeLeader() func() {
	l.cluster.changeLeader(l.random, l.note)
	return nil
}

// startServer starts the server, and gives it the time to replay its log.
func (l *life) startServer() {
	l.cluster.startServer()
	time.Sleep(5 * time.Second)
}

func (l *life) restartAgent() func() {
	name := pick(l, lifeNodes...)
	l.note("restart the agent of %s", name)
	l.cluster.nodes[name].stop()
	l.downtime()
	l.cluster.startAgent(name)
	return nil
}

// reboot shuts a node down in order, or cuts its power.
func (l *life) reboot() func() {
	name, inOrder := pick(l, lifeNodes...), pick(l, true, false)
	l.note("reboot %s, in order: %t", name, inOrder)
	n := l.cluster.nodes[name]
	l.observer.disturb()
	if inOrder {
		l.observer.setShuttingDown(name)
		n.shutdown.StopPods(l.t.Context())
	}
	n.stop()
	l.observer.setShuttingDown("")
	n.engine.Reboot()
	l.downtime()
	l.cluster.startAgent(name)
	return nil
}

// rebuild deletes the store, or the server's whole data directory.
func (l *life) rebuild() func() {
	lost := pick(l, "raft", ".")
	l.note("rebuild without %q", lost)
	l.cluster.stop()
	must(l.t, os.RemoveAll(filepath.Join(l.cluster.dataDir, lost)))
	must(l.t, os.MkdirAll(l.cluster.dataDir, 0o700))
	l.observer.rebuilt()
	l.downtime()
	l.startServer()
	return nil
}

// changes describes how next differs from v.
func (v variables) changes(next variables) string {
	all := maps.Clone(v)
	maps.Copy(all, next)
	var changed []string
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if v[name] != next[name] {
			changed = append(changed, fmt.Sprintf("%s=%s", name, next[name]))
		}
	}
	return strings.Join(changed, " ")
}
