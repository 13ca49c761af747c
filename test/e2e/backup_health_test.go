//go:build integration

package e2e

import (
	"encoding/json"
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/johannesboyne/gofakes3"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/test/s3test"
)

const backedUpFiles = `apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - name: app
        image: busybox
        imagePullPolicy: IfNotPresent
        command: [sh, -c, "cd /data; test -e ready || head -c 2097152 /dev/zero >rows; touch ready; sleep 3600"]
        readinessProbe:
          exec: {command: [test, -e, /data/ready]}
          periodSeconds: 1
          ` + probeTimeout + `
        volumeMounts: [{name: data, mountPath: /data}]
  volumeClaimTemplates:
  - metadata: {name: data, annotations: {mainstay.dev/backup-stop: "true", mainstay.dev/backup-dump: echo dump}}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 32Mi}}}
`

// P15: health says what would be lost, while a claim's backups on an append-only target shrink and vanish.
func TestP15HealthFollowsBackups(t *testing.T) {
	t.Parallel()
	const claim = "default/" + databaseClaim
	var s3 *s3test.Server
	f := newBackupFleet(t, func(f *fleet) (string, map[string][]byte) {
		s3 = s3test.Start(t, f.network.Gateway().String()+":0")
		s3.DenyDeletes()
		return s3.Target(), s3test.Credentials()
	})
	node := f.addNode(t)
	node.host.BusyboxImage(t, "busybox:latest")
	f.deploy(t, map[string]string{"db.yaml": backedUpFiles})
	running := f.containersOn(t, node)
	f.awaitLineOf(t, "get backups", databaseClaim, "PointInTime+Dump", "2Mi+5", "refuses deletion")
	f.awaitLineOf(t, "health", "Last restorable backups", claim, "ago")
	full := f.requestBackup(t, claim)
	f.requestBackup(t, "cluster")
	checkUntouched(t, running, f.containersOn(t, node))
	if _, err := f.try("backup", "now", "default/other", "--data-dir", f.data); exitCodeOf(err) != 1 {
		t.Errorf("a claim that does not exist: %v", err)
	}

	f.execInDatabase(t, "rm", "/data/rows")
	f.requestBackup(t, claim)
	restore := "Restore-Volume: " + claim + "@" + full.ID
	f.awaitLineOf(t, "health", "has shrunk from 2 MiB", restore)
	f.converge(t, f.commit(t, "go back\n\n"+restore, nil))
	f.awaitLineOf(t, "get pv", "Released", "last used")
	f.awaitLineOf(t, "backup list", claim, "2 MiB", "current")
	f.awaitLineOf(t, "get backups", databaseClaim, "2Mi+5", "refuses deletion") // after the new volume's backup
	f.awaitLineOf(t, "health", "Healthy")

	deleteRepository(t, s3, claim)
	f.requestBackup(t, claim)
	f.awaitLineOf(t, "health", claim, "have vanished")
	f.requestBackup(t, claim)
	f.awaitLineOf(t, "health", "Healthy")

	node.kill(t)
	f.awaitLineOf(t, "health", "node n1 holds the data of "+claim+" (backed up", "out-of-service")
}

// awaitLineOf waits until a command prints a line with all of the parts, whatever its exit code.
func (f *backupFleet) awaitLineOf(t *testing.T, command string, parts ...string) {
	t.Helper()
	var out string
	eventually(t, command+" prints "+strings.Join(parts, ", "), func() error {
		out, _ = f.try(strings.Fields(command)...)
		return findLine(out, parts...)
	})
	t.Logf("%s:\n%s", command, out)
}

func (f *backupFleet) requestBackup(t *testing.T, claim string) (backup object.BackupSnapshot) {
	t.Helper()
	out := f.mainstay(t, "backup", "now", claim, "--data-dir", f.data, "-o", "json")
	if err := json.Unmarshal([]byte(out), &backup); err != nil || backup.ID == "" {
		t.Fatalf("%v:\n%s", err, out)
	}
	return backup
}

// deleteRepository deletes a claim's files, as a lifecycle rule would.
func deleteRepository(t *testing.T, s3 *s3test.Server, claim string) {
	all, err := s3.Objects.ListBucket(s3test.Bucket, nil, gofakes3.ListBucketPage{})
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range all.Contents {
		if !strings.Contains(file.Key, claim) {
			continue
		}
		if _, err := s3.Objects.DeleteObject(s3test.Bucket, file.Key); err != nil {
			t.Fatal(err)
		}
	}
}

// P15: a database whose budget forbids its scheduled backups is not Healthy, and still gets the others.
func TestP15ImpossibleAndVanishedBackupsOfDatabaseAreReported(t *testing.T) {
	t.Parallel()
	const budget = "{apiVersion: policy/v1, kind: PodDisruptionBudget, metadata: {name: db}, " +
		"spec: {minAvailable: 1, selector: {matchLabels: {app: db}}}}"
	f := newBackupFleet(t, directoryTarget(t))
	f.addNode(t).host.PostgresImage(t, "postgres:15")
	f.deploy(t, map[string]string{"db.yaml": backedUpDatabase, "budget.yaml": budget})
	if err := findLine(f.inRepository(t, "", "lint"), "never lets"); err != nil {
		t.Error(err)
	}
	f.awaitHealthText(t, "never lets its Pods stop")
	f.awaitLineOf(t, "get backups", databaseClaim, "PointInTime")
	f.backUpNow(t)

	repository := strings.TrimSpace(f.inRepository(t, "", "backup", "repository", "default/"+databaseClaim))
	eventually(t, "pruning has ended", func() error {
		if out := f.mainstay(t, "get", "volumetasks", "-o", "name"); strings.Contains(out, databaseClaim) {
			return errors.New(out)
		}
		return nil
	})
	if err := os.Rename(repository, repository+".deleted"); err != nil {
		t.Fatal(err)
	}
	f.backUpNow(t)
	f.awaitHealthText(t, "have vanished")
}
