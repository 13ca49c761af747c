package simulate_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/controllers/restore"
	"github.com/mainstay-cluster/mainstay/controllers/volumetask"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/plan/simulate"
	"github.com/mainstay-cluster/mainstay/sched"
)

// databaseManifests are a database, whose password is in each of the usual places, and the claims data and other.
const databaseManifests = `{apiVersion: apps/v1, kind: Deployment, metadata: {name: db, namespace: default}, spec: {
  selector: {matchLabels: {app: db}}, template: {metadata: {labels: {app: db}}, spec: {
    containers: [{name: db, image: "postgres:15", envFrom: [{secretRef: {name: variables}}],
      env: [{name: POSTGRES_PASSWORD, value: literal-1}, {name: TZ, value: UTC},
        {name: MARIADB_PASSWORD, valueFrom: {secretKeyRef: {name: db, key: user}}},
        {name: MYSQL_PASSWORD_FILE, value: /run/secrets/password}],
      volumeMounts: [{name: data, mountPath: /data}, {name: secrets, mountPath: /run/secrets}]}],
    volumes: [{name: data, persistentVolumeClaim: {claimName: data}},
      {name: secrets, secret: {secretName: db, items: [{key: file, path: password}]}}]}}}}
---
{apiVersion: v1, kind: Secret, metadata: {name: db, namespace: default},
  data: {user: dXNlcjEK, file: ZmlsZTEK, unused: dW51c2Vk}}
---
{apiVersion: v1, kind: Secret, metadata: {name: variables, namespace: default}, data: {MARIADB_ROOT_PASSWORD: cm9vdDEK}}
---
{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: data, namespace: default},
  spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}
---
{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: other, namespace: default},
  spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}`

// editedDatabase returns databaseManifests after pairs of replacements.
func editedDatabase(edits ...string) []string {
	return strings.Split(strings.NewReplacer(edits...).Replace(databaseManifests), "\n---\n")
}

// expectDatabaseNote checks that the notes on databases are one with a text, or with "" that there are none.
func expectDatabaseNote(t *testing.T, notes []object.Problem, want string) {
	t.Helper()
	var got []string
	for _, note := range notes {
		if strings.HasSuffix(note.Message, "docs/guides/databases.md") {
			got = append(got, note.Message)
		}
	}
	if len(got) != min(1, len(want)) || !strings.Contains(fmt.Sprint(got), want) {
		t.Errorf("the notes are %q, want %q", got, want)
	}
}

func TestPlanWarnsOfAnotherMajorVersionOfPostgreSQL(t *testing.T) {
	const mayDiffer = "may get another major version"
	for _, tc := range []struct{ old, image, want string }{
		{"postgres:15", "postgres:17", "Deployment db goes from PostgreSQL 15 to 17"},
		{"postgres:17.2-alpine3.21", "postgres:16-alpine", "17 to 16"},
		{"postgres:9.5", "postgres:9.6.24", "9.5 to 9.6"},
		{"mirror.example:5000/library/postgres:15", "postgres:18@sha256:" + strings.Repeat("a", 64), "15 to 18"},
		{"postgis/postgis:15-3.4", "postgis/postgis:17-3.4", "15 to 17"},
		{"timescale/timescaledb:2.14.2-pg15", "timescale/timescaledb:latest-pg16", "15 to 16"},
		{"postgres:15", "pgvector/pgvector:pg17", "15 to 17"},
		{"bitnami/postgresql:15.4.0-debian-11-r10", "bitnami/postgresql:16", "15 to 16"},
		{"postgres:15", "postgres", mayDiffer},
		{"postgres:15-alpine", "postgres:alpine", mayDiffer},
		{"postgres:latest", "postgres:17", mayDiffer},

		{"postgres:15.1", "postgres:15.12-bookworm", ""},
		{"postgis/postgis:15-3.3", "postgis/postgis:15-3.4", ""},
		{"timescale/timescaledb:2.14.2-pg15", "timescale/timescaledb:2.17.0-pg15", ""},
		{"postgres:16", "pgvector/pgvector:0.8.0-pg16", ""},
		{"postgres:15", "pgautoupgrade/pgautoupgrade:17-alpine", ""},
		{"postgrest/postgrest:11", "postgrest/postgrest:12", ""},
		{"mariadb:10.11", "mariadb:11.4", ""},
	} {
		t.Run(tc.old+" to "+tc.image, func(t *testing.T) {
			s := clusterWith(t, nodes("n1"), editedDatabase("postgres:15", tc.old)...)
			expectDatabaseNote(t, runPlan(t, s, editedDatabase("postgres:15", tc.image)...).Notes, tc.want)
		})
	}
}

func TestPlanWarnsByWhatBecomesOfADatabasesData(t *testing.T) {
	const claim = "persistentVolumeClaim: {claimName: data}"
	const template = "volumeClaimTemplates: [{metadata: {name: data}, " +
		"spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}], selector:"
	for name, tc := range map[string]struct {
		always, commit []string // pairs of replacements
		want           string
	}{
		"another volume": {
			commit: []string{":15", ":17", "claimName: data", "claimName: other"},
			want:   "leaves the volume that has its data",
		},
		"no volume":    {always: []string{claim, "emptyDir: {}"}, commit: []string{":15", ":17"}},
		"another path": {commit: []string{":15", ":18", "/data", "/var/lib/postgresql"}, want: "15 to 18"},
		"a host path": {
			always: []string{claim, "hostPath: {path: /srv/db}"},
			commit: []string{":15", ":17"},
			want:   "15 to 17",
		},
		"a StatefulSet": {
			always: []string{"Deployment", "StatefulSet", "selector:", template, "{name: data, " + claim + "},", ""},
			commit: []string{":15", ":17"},
			want:   "15 to 17",
		},
		"latest is pulled again": {always: []string{":15", ":latest"}, commit: []string{"UTC", "CET"}, want: "may get"},
		"a client":               {always: []string{"postgres:15", "shop:1"}, commit: []string{"literal-1", "other"}},
		"an image of its own": {
			always: []string{"postgres:15", "shop-db:1", "/data", "/var/lib/mysql"},
			commit: []string{"literal-1", "literal-2"},
			want:   "another POSTGRES_PASSWORD",
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := clusterWith(t, nodes("n1"), editedDatabase(tc.always...)...)
			expectDatabaseNote(t, runPlan(t, s, editedDatabase(append(tc.commit, tc.always...)...)...).Notes, tc.want)
		})
	}
}

func TestPlanDoesNotWarnOfADatabaseWhoseVolumeIsRenamed(t *testing.T) {
	s := clusterWith(t, nodes("n1"), editedDatabase()...)
	renamed := editedDatabase("claimName: data", "claimName: rows", "{name: data, namespace", "{name: rows, namespace")
	cluster := liveCluster()
	cluster.Controllers = append(cluster.Controllers, volumetask.Controller(sched.FindNodes), restore.Controller())
	commit := simulate.Commit{Hash: "abc", Transfers: plan.TransferTrailers("Rename-Volume: default/data default/rows")}
	report, err := simulate.Run(t.Context(), s.View(), cluster, desired(t, renamed...), commit)
	if err != nil {
		t.Fatal(err)
	}
	expectDatabaseNote(t, report.Notes, "")
}

func TestPlanWarnsOfAPasswordThatADatabaseIgnores(t *testing.T) {
	const reference = "valueFrom: {secretKeyRef: {name: db, key: user}}"
	for name, tc := range map[string]struct{ old, replacement, want string }{
		"a value":      {"literal-1", "literal-2", "db gets another POSTGRES_PASSWORD, but"},
		"a Secret":     {"dXNlcjEK", "dXNlcjIK", "db gets another MARIADB_PASSWORD, but"},
		"envFrom":      {"cm9vdDEK", "cm9vdDIK", "db gets another MARIADB_ROOT_PASSWORD, but"},
		"a file":       {"ZmlsZTEK", "ZmlsZTIK", "db gets another MYSQL_PASSWORD, but"},
		"another key":  {"dW51c2Vk", "dW51c2Vl", ""},
		"another name": {"UTC", "CET", ""},
		// P11: both get the same answer.
		"a correct guess": {reference, `value: "user1\n"`, "db may get another MARIADB_PASSWORD, but"},
		"a wrong guess":   {reference, `value: "user2\n"`, "db may get another MARIADB_PASSWORD, but"},
	} {
		t.Run(name, func(t *testing.T) {
			s := clusterWith(t, nodes("n1"), editedDatabase()...)
			expectDatabaseNote(t, runPlan(t, s, editedDatabase(tc.old, tc.replacement)...).Notes, tc.want)
		})
	}
}

func TestPlanOfARevertHasNoWarningForADatabase(t *testing.T) {
	s := clusterWith(t, nodes("n1"), editedDatabase(":15", ":17")...)
	revert := simulate.Commit{Intent: plan.Intent{RevertsActive: true}}
	report, err := simulate.Run(t.Context(), s.View(), liveCluster(), desired(t, editedDatabase()...), revert)
	if err != nil {
		t.Fatal(err)
	}
	expectDatabaseNote(t, report.Notes, "")
}
