package cli

import (
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/apiserver/agentproxy"
	"github.com/mainstay-cluster/mainstay/cli/client"
	"github.com/mainstay-cluster/mainstay/cli/clitest"
	"github.com/mainstay-cluster/mainstay/cli/lookup"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

func TestJobsInGetDescribeAndLogs(t *testing.T) {
	cron := &batchv1.CronJob{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "backup", UID: "cron"}}
	cron.Spec.Schedule = "@daily"
	run, pod := clitest.FinishedJob("backup-2", batchv1.JobComplete)
	older, _ := clitest.FinishedJob("backup-1", batchv1.JobFailed)
	run.OwnerReferences = []metav1.OwnerReference{*metav1.NewControllerRef(cron, object.KindOf(cron).GroupVersionKind)}
	older.OwnerReferences = run.OwnerReferences
	n := clitest.Node("n1")
	n.Annotations = map[string]string{agentproxy.AddressAnnotation: "n1:7444"}
	cluster := &object.Cluster{ObjectMeta: metav1.ObjectMeta{Name: "c"}}
	cluster.Status.Level = object.Level
	c := startCluster(t, n, cluster)
	statetest.Put(t, c.store, cron, run, older, pod)
	c.logLines = "dumped\n"
	for command, want := range map[string]string{
		"get jobs":                "Complete",
		"get cj":                  "@daily",
		"describe job backup-2":   "backup-2-x",
		"describe cronjob backup": "backup-1",
		"logs job/backup-2":       "dumped",
		"logs cronjob/backup":     "dumped",
	} {
		if got := c.run(t, strings.Fields(command)...); got.code != 0 || !strings.Contains(got.out, want) {
			t.Errorf("%s: code %d, %q %q, want %q in it", command, got.code, got.out, got.err, want)
		}
	}
}

func TestLogsOfCronJobChoosesNewestRun(t *testing.T) {
	cron := &batchv1.CronJob{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "backup", UID: "cron"}}
	cluster := &object.Cluster{ObjectMeta: metav1.ObjectMeta{Name: "c"}}
	cluster.Status.Level = object.Level
	c := startCluster(t, cluster)
	statetest.Put(t, c.store, cron)
	client, err := (&client.Connection{Kubeconfig: c.kubeconfig}).Open()
	if err != nil {
		t.Fatal(err)
	}
	// The name of a manual run sorts before the name of an earlier scheduled run.
	for hour, nameOf := range []func(string, time.Time) string{object.CronRunName, object.ManualRunName} {
		at := time.Date(2025, 1, 1, hour, 0, 0, 0, time.UTC)
		job, pod := clitest.FinishedJob(nameOf(cron.Name, at), batchv1.JobComplete)
		job.CreationTimestamp = metav1.NewTime(at)
		job.OwnerReferences = append(job.OwnerReferences,
			*metav1.NewControllerRef(cron, object.KindOf(cron).GroupVersionKind))
		statetest.Put(t, c.store, job, pod)
		if got, err := lookup.Pod(t.Context(), client, "cronjob/backup"); err != nil || got.Name != pod.Name {
			t.Errorf("got %v, %v, want the Pod %s", got, err, pod.Name)
		}
	}
}
