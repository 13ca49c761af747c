package simulation

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/state"
)

const (
	outOfServiceSpec = "taints: [{key: node.kubernetes.io/out-of-service, effect: NoExecute}]"
	year             = 365 * 24 * time.Hour
)

func (l *dataLife) randomDataStep() {
	app := pick(l.life, dataApps...)
	pick(l.life,
		l.awaitBackups,
		l.randomRebuild,
		l.randomRebuild,
		l.rebuildWithLostNode,
		l.loseAllMachines,
		l.renameFiles,
		l.advanceAllClocks,
		func() { l.setClockError(pick(l.life, year, -year, 0)) },
		func() { l.unmountDisk(app) },
		func() { l.giveUpDisk(app) },
		func() { l.loseOrReturnNode(app) },
		func() { l.loseOrReturnNode(app) },
		func() { l.loseServerAndNode(app) },
		func() { l.moveVolume(app) },
		func() { l.restoreAnyCopy(app) },
		func() { l.acceptLoss(app) },
	)()
}

// awaitBackups waits for the scheduled backups of all writes so far, and then writes again.
func (l *dataLife) awaitBackups() {
	l.note("wait for backups")
	time.Sleep(backupInterval + 30*time.Second)
	for _, app := range dataApps {
		l.backedUp[app] = l.content[app]
	}
	l.expectAllWrites()
}

func (l *dataLife) setClockError(d time.Duration) {
	l.note("the clocks of the nodes are off by %v", d)
	for _, n := range l.cluster.nodes {
		n.restic.SetClockError(d)
	}
	l.awaitBackups()
}

// advanceAllClocks restarts the server and the agents after every deadline that they have stored.
func (l *dataLife) advanceAllClocks() {
	l.note("all clocks jump ahead")
	l.stopAll()
	time.Sleep(year / 4)
	l.rebuildWith(l.shuffledNodes(), time.Second)
	l.expectAllWrites()
}

func (l *dataLife) stopAll() {
	l.cluster.stop()
	for _, n := range l.cluster.nodes {
		n.stop()
	}
}

func (l *dataLife) powerOff(node string) {
	l.cluster.nodes[node].stop()
	l.cluster.nodes[node].engine.Reboot()
	l.down[node] = true
}

func (l *dataLife) powerOn(node string) {
	l.cluster.startAgent(node)
	delete(l.down, node)
}

// bootWithoutDisk reboots the node of an application without its volumes. The application must wait.
func (l *dataLife) bootWithoutDisk(app string) (mount func()) {
	node := l.nodeOf(app)
	l.note("reboot %s without its disk", node)
	l.powerOff(node)
	mount = l.cluster.nodes[node].engine.DetachVolumes()
	l.powerOn(node)
	time.Sleep(time.Minute)
	if l.fileInUse(app) != "" {
		l.t.Fatalf("%s runs without its volume, on %v", app, l.read(app))
	}
	return mount
}

func (l *dataLife) unmountDisk(app string) {
	mount := l.bootWithoutDisk(app)
	mount()
	l.expectAllWrites()
}

// giveUpDisk restores an application whose volume is missing. The volume's return must not undo that.
func (l *dataLife) giveUpDisk(app string) {
	mount := l.bootWithoutDisk(app)
	l.pushChange("restore", fmt.Sprintf("Restore-Volume: %s@latest", l.claimOf(app)))
	time.Sleep(30 * time.Second)
	mount()
	l.awaitRest()
	l.written[app] = l.read(app)
	l.expectBackups()
}

func (l *dataLife) loseNode(node string) {
	l.powerOff(node)
	l.current[node] = outOfServiceSpec
	l.pushChange("give up " + node)
	if l.cluster.server.Load() != nil {
		l.interruptLeader()
	}
}

func (l *dataLife) returnNode(node string) {
	l.current[node] = ""
	l.pushChange(node + " is back")
	l.powerOn(node)
	time.Sleep(20 * time.Second)
}

func (l *dataLife) loseOrReturnNode(app string) {
	for node := range l.down { // there is at most one
		l.returnNode(node)
		l.expectAllWrites()
		return
	}
	l.loseNode(l.nodeOf(app))
	l.expectBackups()
}

// shuffledNodes returns the nodes that are on, in a random order.
func (l *dataLife) shuffledNodes() []string {
	nodes := slices.DeleteFunc(slices.Clone(dataNodes), func(node string) bool { return l.down[node] })
	l.random.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
	return nodes
}

// loseServer deletes a directory of the server, and stops all agents.
func (l *dataLife) loseServer(dir string) {
	l.note("the server loses %q", dir)
	l.stopAll()
	must(l.t, os.RemoveAll(filepath.Join(l.cluster.dataDir, dir)))
	must(l.t, os.MkdirAll(l.cluster.dataDir, 0o700))
	time.Sleep(5 * time.Second)
}

// rebuildWith starts the server, and then one node after the other.
func (l *dataLife) rebuildWith(nodes []string, gap time.Duration) {
	l.note("rebuild with %v, %v apart", nodes, gap)
	l.startServer()
	for i, node := range nodes {
		if i > 0 {
			time.Sleep(gap)
		}
		l.powerOn(node)
	}
}

func (l *dataLife) randomGap() time.Duration {
	return pick(l.life, time.Second, 30*time.Second, 150*time.Second)
}

func (l *dataLife) randomRebuild() {
	l.loseServer(pick(l.life, "raft", "."))
	l.rebuildWith(l.shuffledNodes(), l.randomGap())
	l.expectAllWrites()
}

// rebuildWithLostNode lets a node that was given up join a new server, with its old Pods and volumes.
func (l *dataLife) rebuildWithLostNode() {
	if len(l.down) == 0 {
		l.loseOrReturnNode(pick(l.life, dataApps...))
	}
	l.loseServer(".")
	for node := range l.down {
		l.current[node] = ""
	}
	clear(l.down)
	l.pushChange("all nodes are back")
	l.rebuildWith(l.shuffledNodes(), l.randomGap())
	l.expectAllWrites()
}

// loseServerAndNode leaves the rebuilt cluster with the backups of an application, and with its released volumes.
func (l *dataLife) loseServerAndNode(app string) {
	if len(l.down) > 0 {
		l.loseOrReturnNode(app)
	}
	node := l.nodeOf(app)
	l.loseServer(".")
	l.loseNode(node)
	l.rebuildWith(l.shuffledNodes(), l.randomGap())
	l.expectBackups()
}

func (l *dataLife) loseAllMachines() {
	l.loseServer(".")
	l.note("all nodes that are on are replaced")
	nodes := l.shuffledNodes()
	for _, node := range nodes {
		l.replaceMachine(node)
	}
	l.rebuildWith(nodes, l.randomGap())
	l.expectBackups()
}

// interruptLeader changes the leader of three servers while a commit is deployed.
func (l *dataLife) interruptLeader() {
	if l.cluster.servers != nil {
		time.Sleep(time.Duration(l.random.Int64N(int64(4 * peerLatency))))
		l.cluster.changeLeader(l.random, l.note)
	}
}

func (l *dataLife) moveVolume(app string) {
	node := l.nodeOf(app)
	l.current[node] = drainedSpec
	l.pushChange("drain " + node)
	l.interruptLeader()
	l.expectAllWrites()
	l.current[node] = ""
	l.pushChange("end the drain")
}

func (l *dataLife) renameFiles() {
	old := l.claimOf("files")
	l.current["files.claim"] = fmt.Sprint("files", len(l.journal))
	l.pushChange("rename", fmt.Sprintf("Rename-Volume: %s %s", old, l.claimOf("files")))
	l.expectAllWrites()
}

// restoreAnyCopy goes back to a backup or to a released volume.
func (l *dataLife) restoreAnyCopy(app string) {
	copies := []string{"latest"}
	for _, backup := range volumes.ListedBackups(l.view(), l.claimOf(app)) {
		copies = append(copies, backup.ID)
	}
	for volume := range state.List[*corev1.PersistentVolume](l.view(), "") {
		keptUntil, expires := volumes.KeptUntil(volume)
		isKept := !expires || time.Until(keptUntil) > time.Minute
		isOwn := volumes.OwnVolume(l.view(), l.claimOf(app), volume.Name) != nil
		if isKept && isOwn && volumes.IsReachable(l.view(), volume) {
			copies = append(copies, volume.Name)
		}
	}
	l.restore(app, pick(l.life, copies...))
}

func (l *dataLife) restore(app, what string) {
	l.pushChange("restore", fmt.Sprintf("Restore-Volume: %s@%s", l.claimOf(app), what))
	l.interruptLeader()
	l.giveUpLostWrites(app)
	l.backedUp[app] = nil
	l.expectAllWrites()
}

func (l *dataLife) acceptLoss(app string) {
	l.pushChange("accept", fmt.Sprintf("Accept-Data-Loss: %s", l.claimOf(app)))
	l.giveUpLostWrites(app)
	l.expectNoFinding(app)
}

func (l *dataLife) expectNoFinding(app string) {
	if finding := l.finding(app); finding != "" {
		l.t.Fatalf("health reports: %s", finding)
	}
}
