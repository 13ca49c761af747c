//go:build integration

package e2e

import (
	"errors"
	"fmt"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/test/testhost"
)

// BenchmarkWAL runs pgbench on 2 GiB with default settings, for a minute each without and with copies of the WAL. It
// then turns the node off under load, and recovers on another. lost-s is the time of acknowledged rows that are gone.
func BenchmarkWAL(b *testing.B) {
	manifest := func(isOn bool) string {
		settings := fmt.Sprintf("{name: data, annotations: {%s: '%t'}}", object.BackupWALAnnotation, isOn)
		open := strings.Replace(database, "accessModes", "storageClassName: open\n      accessModes", 1)
		return strings.Replace(open, "{name: data}", settings, 1) + openClass
	}
	f := newBackupFleet(b, directoryTarget(b))
	home, other := f.startDatabaseOnFirstOfTwo(b, manifest(false))
	run := func(node *fleetNode, program string, args ...string) string {
		cmd := exec.Command(testhost.PostgresProgram(b, program), args...)
		cmd.Env = []string{"PGHOST=" + node.host.IP.String(), "PGPORT=" + databasePort, "PGUSER=postgres"}
		out, err := cmd.CombinedOutput()
		if err != nil {
			b.Fatalf("%s: %v\n%s", program, err, out)
		}
		return strings.TrimSpace(string(out))
	}
	run(home, "pgbench", "--initialize", "--scale=137")
	tps := map[bool]float64{}
	for b.Loop() {
		for _, isOn := range []bool{false, true} {
			f.deploy(b, map[string]string{"db.yaml": manifest(isOn)})
			f.awaitWAL(b, isOn)
			run(home, "psql", "-c", "checkpoint")
			syscall.Sync()
			got, err := strconv.ParseFloat(transactions.FindStringSubmatch(run(home, "pgbench", "-c4", "-T60"))[1], 64)
			check(b, err)
			b.Logf("copies: %t, tps: %.0f", isOn, got)
			tps[isOn] += got
		}
	}
	const lastRow = "select extract(epoch from max(mtime)) from pgbench_history"
	run(home, "pgbench", "-c4", "-T20", "--no-vacuum")
	written, _ := strconv.ParseFloat(run(home, "psql", "-Atc", lastRow), 64)
	home.powerOff(b)
	f.commit(b, "give up the node", declaredNodes("{key: node.kubernetes.io/out-of-service, effect: NoExecute}"))
	begins := f.lossBegins(b)
	openLedger(b, f.fleet, other).close()
	run(other, "pg_amcheck", "--install-missing")
	recovered, _ := strconv.ParseFloat(run(other, "psql", "-Atc", lastRow), 64)
	if claimed := min(float64(begins.Unix()), written); recovered < claimed-1 { // a row has the time of its BEGIN
		b.Errorf("the last row is of %f, and the loss is said to begin at %f", recovered, claimed)
	}
	b.ReportMetric(tps[true]/tps[false], "with/without")
	b.ReportMetric(written-recovered, "lost-s")
	b.ReportMetric(0, "ns/op")
}

// awaitWAL waits until the database's WAL is being copied, or is not, and no backup runs.
func (f *backupFleet) awaitWAL(t testing.TB, isOn bool) {
	since := time.Now()
	eventually(t, "the setting has taken effect", func() error {
		if tasks := f.mainstay(t, "get", "volumetasks", "-o", "name"); tasks != "" {
			return errors.New(tasks)
		}
		if !isOn {
			return findLine(f.mainstay(t, "get", "backups"), "turn that off")
		}
		if point := f.recoveryPoint(t, "default", databaseClaim); point.Before(since) {
			return fmt.Errorf("the recovery point is %s", point)
		}
		return nil
	})
}
