package load_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/internal/agekey"
	"github.com/mainstay-cluster/mainstay/manifest/clusterkey"
	"github.com/mainstay-cluster/mainstay/manifest/load"
)

func generateClusterKey(t *testing.T) string {
	key, _, err := agekey.Generate()
	if err != nil {
		t.Fatal(err)
	}
	clusterKey, err := clusterkey.Generate(key.Recipients())
	if err != nil {
		t.Fatal(err)
	}
	return string(clusterKey)
}

func TestP9BackupSettingsAreChecked(t *testing.T) {
	clusterKey := generateClusterKey(t)
	const (
		local     = "repository: /b"
		s3        = "repository: 's3:host/b', secretRef: {name: s3}"
		claimSpec = "spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}"
		podSpec   = "spec: {containers: [{name: db, image: db}]}"
	)
	claim := func(annotations string) string {
		return "apiVersion: v1\nkind: PersistentVolumeClaim\nmetadata:\n  name: c\n  annotations: {" + annotations +
			"}\n" + claimSpec
	}
	set := func(ofPod, ofClaim string) string {
		return "apiVersion: apps/v1\nkind: StatefulSet\nmetadata: {name: db}\nspec:\n" +
			"  selector: {matchLabels: {a: b}}\n" +
			"  template: {metadata: {labels: {a: b}, annotations: {" + ofPod + "}}, " + podSpec + "}\n" +
			"  volumeClaimTemplates: [{metadata: {name: c, annotations: {" + ofClaim + "}}, " + claimSpec + "}]"
	}
	secret := func(data string) string {
		return "{apiVersion: v1, kind: Secret, metadata: {name: s3}, stringData: {" + data + "}}"
	}
	const badTimeout = `pre.hook.backup.velero.io/command: sync, pre.hook.backup.velero.io/timeout: "300"`
	for _, tc := range []struct{ backups, manifest, at, want string }{
		{local + ", schedule: '@every 5s', timeZone: Europe/Berlin, keep: {last: 1}", "", "", ""},
		{s3, secret("AWS_ACCESS_KEY_ID: a, AWS_SECRET_ACCESS_KEY: b"), "", ""},
		{local, claim(`mainstay.dev/backup-before: '[ -f a ] || sync', mainstay.dev/move: "false"`), "", ""},
		{local, set("pre.hook.backup.velero.io/command: sync", ""), "", ""},
		{local, "no key", "mainstay.yaml:5", "`mainstay key create`"},
		{"", "", "mainstay.yaml:5", "name where backups are stored"},
		{"schedule: '@daily'", "", "mainstay.yaml:5", "name where backups are stored"},
		{"repository: backups", "", "mainstay.yaml:5", "must be an absolute path"},
		{"repository: 'rest:https://u:planted@host/'", "", "mainstay.yaml:5", "must not contain credentials"},
		{local + ", schedule: daily", "", "mainstay.yaml:5", "must be a cron schedule"},
		{local + ", schedule: '@every 0s'", "", "mainstay.yaml:5", "at least 1s"},
		{local + ", verifySchedule: '0 0 30 2 *'", "", "mainstay.yaml:5", "does not exist"},
		{local + ", timeZone: Berlin", "", "mainstay.yaml:5", "tz database"},
		{local + ", keep: {last: 0}", "", "mainstay.yaml:5", "would keep no backup"},
		{local + ", keep: {daily: -1}", "", "mainstay.yaml:5", "must not be negative"},
		{s3, "", "mainstay.yaml:5", "`mainstay secret create s3 -n default"},
		{s3, secret("AWS_ACCESS_KEY_ID: planted"), "mainstay.yaml:5", "needs the key AWS_SECRET_ACCESS_KEY"},
		{s3, secret("LD_PRELOAD: planted"), "mainstay.yaml:5", `"LD_PRELOAD" is not supported`},
		{local, claim(`mainstay.dev/backup: "no"`), "a.yaml:5", `must be "true" or "false"`},
		{local, claim(`mainstay.dev/backup-shedule: x`), "a.yaml:5", "mainstay.dev/backup-schedule"},
		{local, claim(`mainstay.dev/backup-dump: '["a", b]'`), "a.yaml:5", "valid JSON array"},
		{local, set("", "mainstay.dev/backup-schedule: x"), "a.yaml:7", "must be a cron schedule"},
		{local, set("mainstay.dev/backup-dump: x", ""), "a.yaml:6", "claim template: move it there"},
		{local, set(badTimeout, ""), "a.yaml:6", "duration with a unit"},
	} {
		const cluster = "apiVersion: mainstay.dev/v1alpha1\nkind: Cluster\nmetadata: {name: home}\n" +
			"spec:\n  backups: {%s}"
		files := map[string]string{"mainstay.yaml": fmt.Sprintf(cluster, tc.backups)}
		if tc.manifest != "no key" {
			files["a.yaml"], files[clusterkey.Path] = tc.manifest, clusterKey
		}
		tree, problems, err := new(load.Loader).Load(t.Context(), treeOf(files))
		if len(problems) == 0 && err == nil && strings.Contains(fmt.Sprint(tree.Notes), "no backup") {
			t.Errorf("%s with %q has the notes %v", tc.backups, tc.manifest, tree.Notes)
		}
		got := fmt.Sprint(problems)
		if err != nil || len(problems) != min(len(tc.want), 1) || !strings.HasPrefix(got, "["+tc.at) ||
			!strings.Contains(got, tc.want) || strings.Contains(got, "planted") {
			t.Errorf("%s with %q:\n%v, %v\nwant %s: %s", tc.backups, tc.manifest, got, err, tc.at, tc.want)
		}
	}
}

func TestBudgetThatForbidsBackupStopGetsANote(t *testing.T) {
	const manifest = `apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: db}
spec:
  %s
  selector: {matchLabels: {app: %s}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  replicas: 2
  selector: {matchLabels: {app: db}}
  template: {metadata: {labels: {app: db}}, spec: {containers: [{name: db, image: db}]}}
  volumeClaimTemplates:
  - metadata: {name: data, annotations: {mainstay.dev/backup-stop: "%v"}}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
`
	files := map[string]string{
		clusterkey.Path: generateClusterKey(t),
		"mainstay.yaml": "{apiVersion: mainstay.dev/v1alpha1, kind: Cluster, metadata: {name: home}, " +
			"spec: {backups: {repository: /b}}}",
	}
	for _, tc := range []struct {
		budget, app string
		stop, noted bool
	}{
		{"minAvailable: 2", "db", true, true},
		{"minAvailable: 51%", "db", true, true},
		{"maxUnavailable: 0", "db", true, true},
		{"minAvailable: 1", "db", true, false},
		{"maxUnavailable: 1%", "db", true, false},
		{"minAvailable: 2", "web", true, false},
		{"minAvailable: 3", "db", false, false},
	} {
		files["a.yaml"] = fmt.Sprintf(manifest, tc.budget, tc.app, tc.stop)
		tree, problems, err := new(load.Loader).Load(t.Context(), treeOf(files))
		if err != nil || len(problems) > 0 {
			t.Fatal(err, problems)
		}
		if strings.Contains(fmt.Sprint(tree.Notes), "a.yaml:5:") != tc.noted {
			t.Errorf("%+v: the notes are %v", tc, tree.Notes)
		}
	}
}
