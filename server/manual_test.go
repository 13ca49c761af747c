package server

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/spf13/cobra"
	batchv1 "k8s.io/api/batch/v1"

	"github.com/mainstay-cluster/mainstay/cli"
	"github.com/mainstay-cluster/mainstay/cli/command"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/node/runtime/runtimetest"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/test/servertest"
)

func requestedBackups(requests ...time.Time) map[string]string {
	var times []string
	for _, request := range requests {
		times = append(times, request.Format(time.RFC3339))
	}
	annotation := ""
	if len(times) > 0 {
		annotation = fmt.Sprintf("%s: %q", object.RunRequestedAnnotation, strings.Join(times, ", "))
	}
	return map[string]string{"backup.yaml": `{apiVersion: batch/v1, kind: CronJob,
metadata: {name: backup, annotations: {` + annotation + `}},
spec: {schedule: "@daily", suspend: true, concurrencyPolicy: Forbid, jobTemplate: {spec: {template: {spec: {
  restartPolicy: Never, containers: [{name: main, image: "hello:1.0"}]}}}}}}`}
}

func TestManualRunsAreNotRepeatedByRebuild(t *testing.T) {
	t.Parallel()
	s := newFixture(t, requestedBackups())
	var starts atomic.Int32
	s.host.Behave(func(runtime.ContainerConfig) runtimetest.Behaviour {
		starts.Add(1)
		return runtimetest.Behaviour{Exits: true}
	})
	finished := func(want int) func(state.Reader) bool {
		return func(r state.Reader) bool {
			count := 0
			for job := range state.List[*batchv1.Job](r, "") {
				if object.JobFinished(job) {
					count++
				}
			}
			return count == want
		}
	}
	running, stop := s.startUp(t)
	until(t, running, "the CronJob exists", servertest.Converged(0))
	first := time.Now()
	second := first.Add(time.Second)
	s.commit(t, requestedBackups(first, second))
	until(t, running, "both runs have finished", finished(2))
	if err := stop(); err != nil {
		t.Fatal(err)
	}
	if err := os.RemoveAll(s.data); err != nil {
		t.Fatal(err)
	}
	running, _ = s.startUp(t)
	until(t, running, "both runs are restored", finished(2))
	s.commit(t, requestedBackups(first, second, time.Now().Add(2*time.Second)))
	until(t, running, "the third run has finished", finished(3))
	if got := starts.Load(); got != 3 {
		t.Errorf("%d containers were started, want 3", got)
	}
}

func TestLocalAdminOpensShellButCopyOfKubeconfigDoesNot(t *testing.T) {
	t.Parallel()
	s := newFixture(t, map[string]string{"web.yaml": web})
	running, _ := s.startUp(t)
	until(t, running, "3 Pods run", servertest.Converged(3))
	exec := func(kubeconfig string) string {
		var out, errOut bytes.Buffer
		root := &cobra.Command{Use: "mainstay"}
		root.AddCommand(cli.Commands()...)
		root.SetOut(&out)
		root.SetErr(&errOut)
		args := []string{"exec", "--kubeconfig", kubeconfig, "deploy/web", "--", "sh", "-c", "echo hi"}
		command.Execute(t.Context(), root, args)
		return out.String() + errOut.String()
	}
	if got := exec(s.kubeconfig(t)); got != "hi\n" {
		t.Errorf("on the server: %s", got)
	}
	audit, _ := os.ReadFile(filepath.Join(s.data, "audit", "shells.jsonl"))
	entry := `"user":"mainstay:(root|uid-\d+)@` + regexp.QuoteMeta(running.peers.ID) + `.*"program":"sh"`
	if !regexp.MustCompile(entry).Match(audit) {
		t.Errorf("the audit log has %s", audit)
	}
	text, _ := os.ReadFile(s.kubeconfig(t))
	copied := filepath.Join(t.TempDir(), "kubeconfig")
	if err := os.WriteFile(copied, text, 0o600); err != nil {
		t.Fatal(err)
	}
	if got := exec(copied); !strings.Contains(got, "kind: RoleBinding") {
		t.Errorf("with a copy: %s", got)
	}
}
