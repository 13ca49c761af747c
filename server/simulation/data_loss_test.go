package simulation

import (
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
)

func (l *dataLife) expectFinding(app string, parts ...string) {
	l.t.Helper()
	for _, part := range parts {
		if finding := l.finding(app); !strings.Contains(finding, part) {
			l.t.Fatalf("the finding is %q, want it to contain %q", finding, part)
		}
	}
}

// emptyNodeFirst returns all nodes. The first has no data.
func (l *dataLife) emptyNodeFirst() []string {
	used := slices.Compact([]string{l.nodeOf("db"), l.nodeOf("files")})
	empty := slices.DeleteFunc(slices.Clone(dataNodes), func(node string) bool { return slices.Contains(used, node) })
	return append(empty, used...)
}

func TestP13RebuildWaitsForDeclaredNodesIfFirstNodeIsEmpty(t *testing.T) {
	inDataLife(t, 0, func(l *dataLife) {
		nodes := l.emptyNodeFirst()
		l.loseServer(".")
		l.rebuildWith(nodes, 3*time.Minute)
		l.expectAllWrites()
		l.expectNoFinding("db")
		l.expectNoFinding("files")
		if !strings.Contains(l.cluster.output.Drain(), volumes.LostNodeAdvice) {
			l.t.Error("the server does not say how to give a node up")
		}
	})
}

func TestP13MissingVolumeWaitsForItsDisk(t *testing.T) {
	inDataLife(t, 0, func(l *dataLife) {
		l.unmountDisk("db")
		l.expectNoFinding("db")
		l.giveUpDisk("db")
		l.expectNoFinding("db")
	})
}

func TestP13LossIsReportedAcrossRebuildsUntilAccepted(t *testing.T) {
	inDataLife(t, 0, func(l *dataLife) {
		old := l.volumeOf("db")
		l.loseOrReturnNode("db")
		l.expectFinding("db", "went back to backup", old.Name)
		l.awaitBackups()
		if alerts := l.cluster.alerts.Drain(); !strings.Contains(alerts, "went back to backup") {
			l.t.Errorf("no alert names the loss: %s", alerts)
		}
		l.randomRebuild()
		l.expectFinding("db", old.Name)
		l.loseAllMachines()
		l.expectFinding("db", old.Name)
		l.pushChange("accept", "Accept-Data-Loss: all")
		l.giveUpLostWrites("db")
		l.giveUpLostWrites("files")
		l.randomRebuild()
		l.expectNoFinding("db")
	})
}

func TestP13VolumeWithLostWritesIsKeptAndUndoesTheLoss(t *testing.T) {
	inDataLife(t, 0, func(l *dataLife) {
		old, writes := l.volumeOf("db"), l.content["db"]
		l.loseOrReturnNode("db")
		l.loseOrReturnNode("db")
		time.Sleep(25 * time.Minute) // longer than keepVolumes
		l.expectFinding("db", "Restore-Volume: default/data-db-0@"+old.Name)
		l.restore("db", old.Name)
		l.expectNoFinding("db")
		if got := l.read("db"); !hasPrefix(got, writes) {
			l.t.Errorf("the volume has %v, want %v", got, writes)
		}
	})
}

func TestP13BackupFromTheFutureDoesNotWin(t *testing.T) {
	inDataLife(t, 0, func(l *dataLife) {
		l.setClockError(year)
		l.setClockError(0)
		l.loseAllMachines()
		l.awaitBackups()
		l.loseAllMachines()
	})
}

func TestP13RejectedBackupDoesNotReturn(t *testing.T) {
	inDataLife(t, 0, func(l *dataLife) {
		good := volumes.ListedBackups(l.view(), l.claimOf("db"))[0]
		l.awaitBackups()
		l.cluster.nodes[l.nodeOf("db")].restic.RefuseBackups()
		l.restore("db", good.ID)
		l.loseOrReturnNode("db")
		l.expectFinding("db", good.ID)
	})
}

func TestP13RenamedClaimGetsBackupOfItsOldName(t *testing.T) {
	inDataLife(t, 0, func(l *dataLife) {
		l.cluster.nodes[l.nodeOf("files")].restic.RefuseBackups()
		l.renameFiles()
		l.loseOrReturnNode("files")
	})
}

func TestP13RebuildPrefersBackupToReplacedVolume(t *testing.T) {
	inDataLife(t, 0, func(l *dataLife) {
		l.loseOrReturnNode("db")
		l.awaitBackups()
		l.loseServerAndNode("db")
	})
}

// The first node is off while its volume is replaced. So it cannot tell the rebuilt cluster.
func TestP13RebuildReportsOutdatedVolume(t *testing.T) {
	for name, loseNodeOf := range map[string]func(*dataLife, string){
		"replaced by the same server": (*dataLife).loseOrReturnNode,
		"replaced by a rebuild":       (*dataLife).loseServerAndNode,
	} {
		t.Run(name, func(t *testing.T) {
			inDataLife(t, 0, func(l *dataLife) {
				first := l.nodeOf("db")
				loseNodeOf(l, "db")
				l.awaitBackups()
				second := l.nodeOf("db")
				l.loseServer(".")
				l.current[first] = ""
				delete(l.down, first)
				l.loseNode(second)
				l.rebuildWith(l.shuffledNodes(), time.Second)
				l.awaitRest()
				l.checkAndWrite()
				l.expectFinding("db", "is of that volume")
				l.returnNode(second)
				l.awaitRest()
				l.checkAndWrite()
			})
		})
	}
}

func TestP13EmptyStartAfterRebuildIsReported(t *testing.T) {
	inDataLife(t, 0, func(l *dataLife) {
		l.current["db.annotations"] = `mainstay.dev/backup: "false"`
		l.pushChange("do not restore the database")
		l.backedUp["db"] = nil
		l.loseAllMachines()
		l.expectFinding("db", "started empty")
	})
}

// Nothing waits for a node that Git does not declare.
func TestP13VolumeOfLateNodeIsReported(t *testing.T) {
	inDataLife(t, 0, func(l *dataLife) {
		old, nodes := l.volumeOf("files"), l.emptyNodeFirst()
		l.loseServer(".")
		l.current["nodes"] = "#"
		l.pushChange("declare no nodes")
		l.rebuildWith(nodes, time.Minute)
		l.expectBackups()
		l.expectFinding("files", old.Name)
	})
}

func TestP13OldPodDoesNotServeAfterRebuild(t *testing.T) {
	inDataLife(t, 0, func(l *dataLife) {
		old := l.nodeOf("db")
		l.loseServerAndNode("db")
		others := l.shuffledNodes()
		l.loseServer(".")
		l.current[old] = ""
		l.pushChange("the node is back")
		l.rebuildWith(append([]string{old}, others...), time.Second)
		l.expectAllWrites()
	})
}

func TestP13BackupOfRejectedCopyDoesNotReturn(t *testing.T) {
	inDataLife(t, 0, func(l *dataLife) {
		old := l.volumeOf("db")
		l.cluster.nodes[l.nodeOf("db")].restic.RefuseBackups()
		l.moveVolume("db")
		l.awaitBackups()
		l.restore("db", old.Name)
		l.loseOrReturnNode("db")
	})
}

func TestSparseBackupThatOldResticCannotRestoreIsReported(t *testing.T) {
	inDataLife(t, 0, func(l *dataLife) {
		file := l.fileInUse("db") + ".sparse"
		must(l.t, os.WriteFile(file, nil, 0o600))
		must(l.t, os.Truncate(file, 33<<20))
		l.awaitBackups()
		if output := l.cluster.output.Drain(); !strings.Contains(output, "BackupTooLarge") {
			l.t.Error("health does not report the backup")
		}
	})
}

func TestP13AcceptedLossStaysAcceptedAfterFire(t *testing.T) {
	inDataLife(t, 0, func(l *dataLife) {
		l.loseOrReturnNode("db")
		l.awaitBackups()
		l.acceptLoss("db")
		time.Sleep(10 * time.Second) // much less than backupInterval
		l.loseAllMachines()
		if losses := volumes.DataLosses(l.volumeOf("db")); len(losses) != 1 {
			l.t.Errorf("the losses are %+v, want only that of the fire", losses)
		}
	})
}

// The first volume returns only after the second has moved on to a third, which is then lost.
func TestP13ReturnedVolumeDoesNotOutrankLaterOnes(t *testing.T) {
	inDataLife(t, 0, func(l *dataLife) {
		l.loseServerAndNode("db")
		l.moveVolume("db")
		l.loseServerAndNode("db")
	})
}
