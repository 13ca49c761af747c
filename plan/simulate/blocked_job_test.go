package simulate_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/controllers/declared"
	jobs "github.com/mainstay-cluster/mainstay/controllers/job"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/plan/effect"
	"github.com/mainstay-cluster/mainstay/plan/simulate"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

func migration(image string, suspend bool) string {
	return fmt.Sprintf(`{apiVersion: batch/v1, kind: Job,
metadata: {name: migrate, namespace: default, annotations: {mainstay.dev/before: Deployment/web}},
spec: {suspend: %t, template: {spec: {restartPolicy: Never, containers: [{name: main, image: %q}]}}}}`, suspend, image)
}

func TestPlanRespectsJobOrdering(t *testing.T) {
	cluster := liveCluster()
	cluster.Controllers = append(cluster.Controllers, jobs.Controller(), declared.JobResultController())
	for name, tc := range map[string]struct {
		job        string
		failed     bool // the first run has failed
		again      bool
		replaced   int // Pods
		unfinished string
	}{
		"unchanged": {job: migration("migrate:1", false), replaced: 2},
		"changed":   {job: migration("migrate:2", false), again: true, replaced: 3},
		"suspended": {job: migration("migrate:2", true), again: true, unfinished: "web waits for Job migrate"},
		"failed":    {job: migration("migrate:1", false), failed: true, unfinished: "Job default/migrate has failed"},
		"fixed":     {job: migration("migrate:2", false), failed: true, again: true, replaced: 3},
	} {
		t.Run(name, func(t *testing.T) {
			s := statetest.New(t, nodes("n1", "n2")...)
			first := desired(t, migration("migrate:1", false), deploy("web", "web:1", 2))
			if err := simulate.ApplyAndConverge(t.Context(), s, cluster, first); err != nil {
				t.Fatal(err)
			}
			if tc.failed {
				statetest.Update(t, s, func(tx *state.Txn) {
					result := slices.Collect(state.List[*object.JobResult](tx, ""))[0].DeepCopy()
					result.Spec.Failure = "it broke"
					tx.Update(result)
				})
			}
			second := desired(t, tc.job, deploy("web", "web:2", 2))
			report, err := simulate.Run(t.Context(), s.View(), cluster, second, simulate.Commit{})
			if err != nil {
				t.Fatal(err)
			}
			waits := slices.ContainsFunc(report.Pods.Workloads, func(w effect.Workload) bool {
				return w.Name == "web" && w.Waits == "waits for Job migrate to succeed"
			})
			if want := tc.again && tc.replaced > 0; waits != want {
				t.Errorf("the plan says that web waits: %t, want %t", waits, want)
			}
			again := slices.ContainsFunc(report.Objects, func(c plan.ObjectChange) bool { return c.RunsAgain() })
			if again != tc.again || report.Pods.Replaced != tc.replaced {
				t.Errorf("runs again: %t, %d Pods replaced; want %+v", again, report.Pods.Replaced, tc)
			}
			got := report.Pods.Unfinished
			if (got == "") != (tc.unfinished == "") || !strings.Contains(got, tc.unfinished) {
				t.Errorf("unfinished: %q, want %q", got, tc.unfinished)
			}
		})
	}
}
