package cli

import (
	"os"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/cli/clitest"
)

func backupCronJob(namespace string) string {
	return `---
{apiVersion: v1, kind: Namespace, metadata: {name: ` + namespace + `}}
---
{apiVersion: batch/v1, kind: CronJob, metadata: {name: backup, namespace: ` + namespace + `},
spec: {schedule: "@daily", jobTemplate: {spec: {template: {spec: {
  restartPolicy: Never, containers: [{name: main, image: backup:1}]}}}}}}
`
}

func TestEditCommandsWriteFilesAndSayWhatToCommit(t *testing.T) {
	clitest.NewClone(t)
	writeFile(t, "deploy/mainstay.yaml", "{apiVersion: mainstay.dev/v1alpha1, kind: Cluster, metadata: {name: home}}\n")
	writeFile(t, "deploy/my jobs.yaml", backupCronJob("shop")+backupCronJob("blog"))
	writeFile(t, "other.yaml", "kind: Unknown\n")
	t.Chdir("deploy")
	for _, tc := range []struct {
		command, out, err string
		code              int
	}{
		{"set image cj/backup *=backup:2 -n shop", "my jobs.yaml\n", "git add 'my jobs.yaml' && git commit -m '", 0},
		{"set image cronjob backup main=backup:2 -n shop", "", "", 0},
		{"set image cj/backup main=backup: -n shop", "", "must be CONTAINER=IMAGE", 2},
		{"set image cj/backup app=backup:2 -n shop", "", `has no container "app"`, 1},
		{"run cj/backup", "", "choose one with -n blog or -n shop", 2},
		{"run cj/backup -n default", "", "did you mean -n blog or -n shop?", 1},
		{"run cj/bakup", "", "is not declared in deploy; did you mean backup?", 1},
		{"run cj/backup --path .", "", "Fix the manifests first", 1},
		{"restart cj/backup", "", "`mainstay run cronjob/backup`", 2},
		{"restart rs/web", "", "such as deployment/NAME", 1},
		{"restart pod/web-0", "", "if it belongs to a workload, name that instead", 1},
	} {
		got := run(t, strings.Fields(tc.command)...)
		if got.code != tc.code || got.out != tc.out || !strings.Contains(got.err, tc.err) ||
			tc.err == "" && got.err != "" {
			t.Errorf("%s: %+v", tc.command, got)
		}
	}
	want := strings.Replace(backupCronJob("shop"), "backup:1", "backup:2", 1) + backupCronJob("blog")
	if got, _ := os.ReadFile("my jobs.yaml"); string(got) != want {
		t.Errorf("the file is now:\n%s", got)
	}
}

func TestRunRequestsOneRunPerCommit(t *testing.T) {
	clitest.NewClone(t)
	clitest.Shell(t, "rm -r a c")
	writeFile(t, "backup.yaml", backupCronJob("shop"))
	for _, commit := range []bool{false, true, false, false} {
		if got := run(t, "run", "cronjob/backup"); got.code != 0 {
			t.Fatalf("%+v", got)
		}
		if commit {
			clitest.Shell(t, "git add . && git commit -qm run")
		}
	}
	if got, _ := os.ReadFile("backup.yaml"); strings.Count(string(got), "Z") != 2 {
		t.Errorf("want two requests:\n%s", got)
	}
}
