package simulation

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/restic/restictest"
	"github.com/mainstay-cluster/mainstay/node/wal/pgdata/pgdatatest"
	"github.com/mainstay-cluster/mainstay/test/servertest"
)

const walIsBehind = "is not being backed up every minute"

// enableAlerts takes effect with the next commit.
func (c *teamCluster) enableAlerts() {
	c.files["alerts.yaml"] = []byte("{apiVersion: v1, kind: Secret, metadata: {name: hook, namespace: default}, " +
		"stringData: {url: 'http://hooks.example.com/'}}")
	const alerts = "alerts: {receivers: [{name: all, type: json, secretRef: {namespace: default, name: hook}}]}, "
	c.edit("mainstay.yaml", "rollbackOnFailure", alerts+"rollbackOnFailure")
}

func (c *teamCluster) wantHealthy() {
	c.t.Helper()
	if text := c.healthText(); !strings.Contains(text, "Healthy") || strings.Contains(text, "backed up every") {
		c.t.Fatalf("at %s, health says: %s", time.Now().UTC().Format(time.TimeOnly), text)
	}
}

func TestP13CopiesThatStopRaiseAnAlertWhateverTheCause(t *testing.T) {
	for name, tc := range map[string]struct {
		stop func(*teamCluster, *pgdatatest.Database)
		want string
	}{
		"the target hangs": {
			func(c *teamCluster, _ *pgdatatest.Database) { c.nodes["n1"].restic.SetFault(restictest.Hangs) },
			"has made no progress",
		},
		"an unknown version": {
			func(c *teamCluster, db *pgdatatest.Database) {
				must(c.t, os.WriteFile(filepath.Join(db.Dir, "global/pg_control"), make([]byte, 8192), 0o600))
			},
			"13 to 18",
		},
		"the database cannot be found": {
			func(c *teamCluster, db *pgdatatest.Database) {
				must(c.t, os.Rename(filepath.Join(db.Dir, "global"), filepath.Join(db.Dir, "other")))
			},
			"wal: false",
		},
	} {
		t.Run(name, func(t *testing.T) {
			onTeamCluster(t, teamProject, func(t *testing.T, c *teamCluster) {
				c.enableAlerts()
				db, _ := c.startPostgres()
				db.Commit("at risk")
				tc.stop(c, db)
				time.Sleep(5 * time.Minute)
				servertest.ExpectTexts(t, "health", c.healthText(), walIsBehind, tc.want)
				servertest.ExpectTexts(t, "the alerts", c.alerts.Drain(), walIsBehind)

				c.edit("shop/compose.yaml", "data: {}", "data: {x-mainstay: {backup: {wal: false}}}")
				c.commit("do without")
				time.Sleep(10 * time.Second)
				c.wantHealthy()
			})
		})
	}
}

func TestP13CopyThatHangsIsEndedAndRepeated(t *testing.T) {
	onTeamCluster(t, teamProject, func(t *testing.T, c *teamCluster) {
		db, _ := c.startPostgres()
		db.Commit("meanwhile")
		c.nodes["n1"].restic.SetFault(restictest.Hangs)
		time.Sleep(5 * time.Minute)
		c.nodes["n1"].restic.SetFault(restictest.NoFault)
		time.Sleep(3 * time.Minute)
		c.wantHealthy()
		c.restoreRows("latest", "meanwhile")
	})
}

func TestP13StrayFileDoesNotStopTheCopies(t *testing.T) {
	onTeamCluster(t, teamProject, func(t *testing.T, c *teamCluster) {
		volume := filepath.Join(c.nodes["n1"].volumes, c.database())
		db := pgdatatest.New(t, filepath.Join(volume, "18/docker"))
		c.startWAL()
		must(t, os.WriteFile(filepath.Join(volume, "dump.sql"), nil, 0o600))
		db.Commit("later")
		time.Sleep(5 * time.Minute)
		c.wantHealthy()
		c.expectOutput("backup restore shop/data", "with all transactions until", "files outside the data directory")
		c.commit("restore\n\nRestore-Volume: shop/data@latest")
		c.awaitPhase(object.RevisionConverged)
		if got := pgdatatest.Rows(t, filepath.Join(c.nodes["n1"].volumes, c.database(), "18/docker")); got != "later" {
			t.Errorf("the database has the rows %q", got)
		}
	})
}

func TestIdleOrStoppedDatabaseIsNotBehind(t *testing.T) {
	const project = "services: {db: {image: app:1, restart: always, volumes: [data:/data]}}\nvolumes: {data: {}}"
	onTeamCluster(t, project, func(t *testing.T, c *teamCluster) {
		staysHealthy := func() {
			t.Helper()
			for range 12 {
				time.Sleep(25 * time.Second)
				c.wantHealthy()
			}
		}
		db, _ := c.startPostgres()
		db.Commit("order")
		staysHealthy()
		c.edit("shop/compose.yaml", "restart:", "scale: 0, restart:")
		c.commit("stop")
		staysHealthy()
		c.edit("shop/compose.yaml", "scale: 0, ", "")
		c.commit("start")
		staysHealthy()

		c.stop()
		time.Sleep(10 * time.Minute)
		c.startServer()
		staysHealthy()
	})
}

func TestP13DatabaseThatStopsWithUncopiedWritesStaysBehind(t *testing.T) {
	const project = "services: {db: {image: app:1, restart: always, volumes: [data:/data]}}\nvolumes: {data: {}}"
	onTeamCluster(t, project, func(t *testing.T, c *teamCluster) {
		db, _ := c.startPostgres()
		c.nodes["n1"].restic.SetFault(restictest.Full)
		db.Commit("order")
		time.Sleep(5 * time.Minute)
		c.edit("shop/compose.yaml", "restart:", "scale: 0, restart:")
		c.commit("stop")
		time.Sleep(15 * time.Minute)
		servertest.ExpectTexts(t, "health", c.healthText(), walIsBehind)
		c.nodes["n1"].restic.SetFault(restictest.NoFault)
		time.Sleep(time.Hour)
		c.wantHealthy()
	})
}

func TestP13RestoredVolumeWithoutABackupIsNotProtected(t *testing.T) {
	onTeamCluster(t, teamProject, func(t *testing.T, c *teamCluster) {
		c.startPostgres()
		c.nodes["n1"].restic.SetUploadDelay(8 * time.Minute)
		c.restoreRows("latest", "")
		time.Sleep(4 * time.Minute)
		servertest.ExpectTexts(t, "health", c.healthText(), walIsBehind, "first backup")
		time.Sleep(6 * time.Minute)
		c.wantHealthy()
	})
}

func TestP13BackupThatHangsIsLateWhenTheNextOneIsDue(t *testing.T) {
	const settings = "data: {x-mainstay: {backup: {schedule: '*/15 * * * *'}}}"
	onTeamCluster(t, strings.Replace(teamProject, "data: {}", settings, 1), func(t *testing.T, c *teamCluster) {
		c.enableBackups()
		c.nodes["n1"].restic.SetFault(restictest.Hangs)
		time.Sleep(time.Until(c.backups("data").Backup.Next.Add(14 * time.Minute)))
		c.wantHealthy()
		time.Sleep(2 * time.Minute)
		servertest.ExpectTexts(t, "health", c.healthText(), "is more than 15 minutes late")
	})
}

func TestCopiesThatCannotBePrunedAreReported(t *testing.T) {
	onTeamCluster(t, teamProject, func(t *testing.T, c *teamCluster) {
		db, _ := c.startPostgres()
		c.nodes["n1"].restic.SetFault(restictest.NoForget)
		for range 3 {
			db.Commit("order")
			time.Sleep(time.Minute)
		}
		time.Sleep(time.Hour)
		servertest.ExpectTexts(t, "health", c.healthText(), "copies of the WAL of", "cannot be pruned")
	})
}

func TestP13BackupFromBeforeAHangDoesNotCoverAStoppedDatabase(t *testing.T) {
	const project = "services: {db: {image: app:1, restart: always, volumes: [data:/data]}}\nvolumes: {data: {}}"
	onTeamCluster(t, project, func(t *testing.T, c *teamCluster) {
		db, _ := c.startPostgres()
		c.nodes["n1"].restic.SetUploadDelay(6 * time.Minute)
		c.requestBackup("data")
		time.Sleep(time.Second)
		c.nodes["n1"].restic.SetFault(restictest.Full)
		db.Commit("order")
		c.awaitNextBackup("data")
		c.edit("shop/compose.yaml", "restart:", "scale: 0, restart:")
		c.commit("stop")
		time.Sleep(2 * time.Minute)
		servertest.ExpectTexts(t, "health", c.healthText(), walIsBehind)
	})
}
