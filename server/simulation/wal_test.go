package simulation

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/upgrade"
	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/node/wal/pgdata/pgdatatest"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/test/servertest"
)

// startPostgres turns on backups, and puts a database on db's volume.
func (c *teamCluster) startPostgres() (db *pgdatatest.Database, target string) {
	db = pgdatatest.New(c.t, filepath.Join(c.nodes["n1"].volumes, c.database()))
	return db, c.startWAL()
}

// startWAL turns on backups, and waits for the first copy of the WAL.
func (c *teamCluster) startWAL() (target string) {
	target = c.t.TempDir()
	c.edit("mainstay.yaml", "rollbackOnFailure",
		"backups: {repository: "+target+", schedule: '0 * * * *', keep: {last: 1}}, rollbackOnFailure")
	c.commit("back up")
	c.await("the WAL is not copied", func() bool { return len(c.backups("data").WAL.Spans) > 0 })
	time.Sleep(1500 * time.Millisecond) // so that no write coincides with a copy
	return target
}

// requestBackup does what `mainstay backup now` does, without waiting.
func (c *teamCluster) requestBackup(volume string) {
	_, err := c.server.Load().Store.Update(c.t.Context(), func(tx *state.Txn) error {
		volumes.RequestBackup(tx, state.Key{Namespace: "shop", Name: volume})
		return nil
	})
	must(c.t, err)
}

func (c *teamCluster) awaitRows(replaced, want string) {
	c.t.Helper()
	key := state.Key{Namespace: "shop", Name: "data"}
	c.await("db has no other volume", func() bool {
		return volumes.LastVolume(c.view(), key) != nil && c.database() != replaced && c.serving("db") != nil
	})
	if got := pgdatatest.Rows(c.t, filepath.Join(c.nodes[c.nodesOf("db")].volumes, c.database())); got != want {
		c.t.Errorf("the database has the rows %q, want %q", got, want)
	}
}

func (c *teamCluster) restoreRows(when, want string) {
	c.t.Helper()
	replaced := c.database()
	c.commit("restore\n\nRestore-Volume: shop/data@" + when)
	c.awaitRows(replaced, want)
	c.awaitPhase(object.RevisionConverged)
}

func (c *teamCluster) abandonFirstNode() {
	c.nodes["n1"].stop()
	time.Sleep(2 * time.Minute)
	c.taint("n1", corev1.TaintNodeOutOfService)
	c.commit("abandon n1")
}

// healthText returns the output of `mainstay health` as one line.
func (c *teamCluster) healthText() string { return strings.Join(strings.Fields(c.cli("health")), " ") }

func TestP13LostNodeCostsAMinuteOfTransactions(t *testing.T) {
	for _, losesServer := range []bool{false, true} {
		t.Run(fmt.Sprint("losesServer=", losesServer), func(t *testing.T) {
			onTeamCluster(t, teamProject, func(t *testing.T, c *teamCluster) {
				db, _ := c.startPostgres()
				db.Commit("kept")
				time.Sleep(time.Minute)
				db.Commit("lost")
				lost, until := c.database(), c.backups("data").WAL.Spans[0].Until.UTC().Format(time.RFC3339)
				c.abandonFirstNode()
				if losesServer {
					c.rebuild()
				}
				c.startAgent("n2")
				c.awaitRows(lost, "kept")
				c.awaitPhase(object.RevisionConverged)
				servertest.ExpectTexts(t, "health", c.healthText(), "has lost the transactions", until)
			})
		})
	}
}

func TestRestoreReachesATimeThatKeepDoesNotCover(t *testing.T) {
	onTeamCluster(t, teamProject, func(t *testing.T, c *teamCluster) {
		db, _ := c.startPostgres()
		first := c.backups("data").Snapshots[0].ID
		db.Commit("order")
		time.Sleep(2 * time.Second)
		before := time.Now().UTC().Format(time.RFC3339)
		time.Sleep(time.Millisecond)
		db.Commit("drop")
		time.Sleep(65 * time.Minute)
		db.Commit("later")
		time.Sleep(time.Minute)
		servertest.ExpectTexts(t, "the list", c.cli("backup list shop/data"), "any second from")
		servertest.ExpectTexts(t, "the preview", c.cli("backup restore shop/data@"+before), "shop/data@"+before)
		c.restoreRows("latest", "order drop later")
		c.restoreRows(first, "")

		c.nodes["n1"].restic.RefuseBackups()
		c.restoreRows(before, "order")
		servertest.ExpectTexts(t, "history", c.cli("history"), "with all transactions until "+before)
		lost := c.database()
		c.abandonFirstNode()
		c.startAgent("n2")
		c.awaitRows(lost, "order") // neither less than was restored, nor what was rejected
	})
}

func TestGapsGetBackupsAndThenAdvice(t *testing.T) {
	onTeamCluster(t, teamProject, func(t *testing.T, c *teamCluster) {
		db, _ := c.startPostgres()
		for range 3 {
			expectNoTexts(t, "health", c.healthText(), "wal_keep_size")
			began := time.Now()
			db.Fill(4)
			db.Checkpoint()
			time.Sleep(2 * time.Minute)
			if span := c.backups("data").WAL.Spans[0]; span.From.Time.Before(began) {
				t.Fatalf("no backup has followed the gap: %+v", span)
			}
		}
		servertest.ExpectTexts(t, "health", c.healthText(), "wal_keep_size")
	})
}

func TestCopiesReportALostTargetAndCanBeTurnedOff(t *testing.T) {
	onTeamCluster(t, teamProject, func(t *testing.T, c *teamCluster) {
		db, target := c.startPostgres()
		must(t, os.Rename(target, target+".away"))
		db.Commit("meanwhile")
		time.Sleep(5 * time.Minute)
		servertest.ExpectTexts(t, "status", c.cli("status"), "is not being backed up every minute")
		must(t, os.Rename(target+".away", target))
		time.Sleep(time.Minute)
		expectNoTexts(t, "status", c.cli("status"), "every minute")

		c.edit("shop/compose.yaml", "data: {}", "data: {x-mainstay: {backup: {wal: false}}}")
		c.commit("turn it off")
		time.Sleep(time.Second)
		db.Commit("afterwards")
		time.Sleep(2 * time.Minute)
		servertest.ExpectTexts(t, "the list", c.cli("backup list"), "its settings turn that off")
		c.restoreRows("latest", "meanwhile")
	})
}

func TestVolumeHasItsOwnScheduleAndRetention(t *testing.T) {
	const settings = "data: {x-mainstay: {backup: {schedule: '*/2 * * * *', keep: {last: 6}}}}"
	onTeamCluster(t, strings.Replace(teamProject, "data: {}", settings, 1), func(t *testing.T, c *teamCluster) {
		c.enableBackups()
		time.Sleep(time.Until(time.Now().Truncate(time.Hour).Add(25 * time.Minute)))
		if own := c.backups("data"); len(own.Snapshots) != 6 || own.Vanished != nil {
			t.Errorf("%d backups are kept, and %v have vanished", len(own.Snapshots), own.Vanished)
		}
	})
}

func TestP11OnlyTheVolumesNodeMayCopyItsWAL(t *testing.T) {
	onTeamCluster(t, teamProject, func(t *testing.T, c *teamCluster) {
		c.startPostgres()
		c.startAgent("n2")
		time.Sleep(time.Minute)
		for _, claimed := range []string{"n1", "n2"} {
			request := nodeproto.WALRequest{Node: claimed, Volume: c.database()}
			settings, _ := c.nodes["n2"].client.WAL(t.Context(), request)
			_ = c.nodes["n2"].client.ReportWAL(t.Context(), nodeproto.WALReport{WALRequest: request, Error: "forged"})
			if status := c.backups("data").WAL; settings.Repository != nil || status.Error != "" {
				t.Errorf("as %s, n2 gets %+v, and the status is %+v", claimed, settings, status)
			}
		}
	})
}

func TestP17CopiesWaitUntilTheUpgradeIsAccepted(t *testing.T) {
	onTeamCluster(t, teamProject, func(t *testing.T, c *teamCluster) {
		c.enableBackups()
		_, err := c.server.Load().Store.Update(t.Context(), func(tx *state.Txn) error {
			active := c.head().DeepCopy()
			upgrade.Record{Level: object.WALLevel - 1}.StoreIn(active)
			tx.Update(active)
			return nil
		})
		must(t, err)
		pgdatatest.New(t, filepath.Join(c.nodes["n1"].volumes, c.database()))
		c.release(noFault)
		time.Sleep(3 * time.Minute)
		if status := c.backups("data").WAL; len(status.Spans) > 0 || !strings.Contains(status.Skipped, "deferred") {
			t.Fatalf("the status is %+v", status)
		}
		c.commit("accept\n\n" + upgrade.AcceptAll)
		c.await("the WAL is not copied", func() bool { return len(c.backups("data").WAL.Spans) > 0 })
	})
}

func TestP13RestoreRightAfterAMistakeReachesItsTime(t *testing.T) {
	onTeamCluster(t, teamProject, func(t *testing.T, c *teamCluster) {
		db, _ := c.startPostgres()
		commit := func(row string) (afterwards string) {
			time.Sleep(time.Millisecond)
			db.Commit(row)
			time.Sleep(time.Second)
			return time.Now().UTC().Format(time.RFC3339)
		}
		before := commit("order")
		commit("drop")
		servertest.ExpectTexts(t, "the preview", c.cli("backup restore shop/data@"+before), "shop/data@"+before)
		servertest.ExpectTexts(t, "the preview", c.cli("backup restore shop/data@2100-01-01T00:00:00Z"), "future")
		servertest.ExpectTexts(t, "the preview", c.cli("backup restore shop/data@10:00"), "with its zone")
		c.nodes["n1"].restic.SetDelay(10 * time.Second)
		replaced := c.database()
		c.commit("restore\n\nRestore-Volume: shop/data@" + before)
		time.Sleep(10 * time.Second)
		meanwhile := commit("meanwhile")
		c.awaitRows(replaced, "order")
		time.Sleep(time.Minute)
		c.restoreRows(meanwhile, "order drop meanwhile")
	})
}

func TestP13RebuildPrefersTheWALToTheCopyFromBeforeAMove(t *testing.T) {
	const project = "services: {db: {image: app:1, restart: always, volumes: [data:/data]}}\nvolumes: {data: {}}"
	onTeamCluster(t, project, func(t *testing.T, c *teamCluster) {
		db, _ := c.startPostgres()
		db.Commit("before")
		original := c.database()
		c.startAgent("n2")
		c.taint("n1", "maintenance")
		c.commit("drain n1")
		c.awaitRows(original, "before")
		moved := c.database()
		db.Dir = filepath.Join(c.nodes["n2"].volumes, moved)
		db.Commit("after")
		time.Sleep(2 * time.Minute)
		c.nodes["n2"].stop()
		c.taint("n2", corev1.TaintNodeOutOfService)
		c.commit("abandon n2")
		c.rebuild()
		c.awaitRows(moved, "before after")
	})
}

func TestFirstMinuteAfterARestoreCanBeRestored(t *testing.T) {
	onTeamCluster(t, teamProject, func(t *testing.T, c *teamCluster) {
		c.startPostgres()
		replaced := c.database()
		c.commit("restore\n\nRestore-Volume: shop/data@latest")
		c.await("db has no other volume", func() bool { return c.database() != replaced && c.serving("db") != nil })
		started := time.Now()
		history := object.HistoryOf(volumes.LastVolume(c.view(), state.Key{Namespace: "shop", Name: "data"}))
		c.await("it has no backup", func() bool { return c.backups("data").Snapshots[0].History == history })
		if delay := time.Since(started); delay > 10*time.Second {
			t.Errorf("the first backup came after %s", delay)
		}
	})
}

func TestP13RebuildKeepsTheLastDayRestorable(t *testing.T) {
	onTeamCluster(t, teamProject, func(t *testing.T, c *teamCluster) {
		db, _ := c.startPostgres()
		db.Commit("early")
		time.Sleep(2 * time.Minute)
		when := time.Now().UTC().Format(time.RFC3339)
		time.Sleep(2 * time.Minute)
		db.Commit("late")
		time.Sleep(time.Hour)
		c.rebuild()
		time.Sleep(10 * time.Minute)
		c.restoreRows(when, "early")
	})
}
