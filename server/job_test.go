package server

import (
	"slices"
	"sync/atomic"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/node/runtime/runtimetest"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/test/servertest"
)

const shards = `apiVersion: batch/v1
kind: Job
metadata: {name: shards}
spec:
  completionMode: Indexed
  completions: 2
  parallelism: 2
  backoffLimitPerIndex: 3
  podFailurePolicy:
    rules: [{action: FailIndex, onExitCodes: {operator: In, values: [42]}}]
  template:
    spec: {restartPolicy: Never, containers: [{name: main, image: "hello:1.0"}]}
`

// Both Pods run until a drain stops them. Then index 0 exits with 0, and index 1 with 42.
func TestJobRecordsExitCodesOfDrainedPods(t *testing.T) {
	t.Parallel()
	s := newFixture(t, map[string]string{"shards.yaml": shards})
	var starts atomic.Int32
	s.host.Behave(func(c runtime.ContainerConfig) runtimetest.Behaviour {
		if starts.Add(1); slices.Contains(c.Env, "JOB_COMPLETION_INDEX=1") {
			return runtimetest.Behaviour{ExitCode: 42}
		}
		return runtimetest.Behaviour{}
	})
	running, _ := s.startUp(t)
	until(t, running, "both Pods run", func(r state.Reader) bool { return servertest.ReadyCount(r) == 2 })
	s.commit(t, map[string]string{"node.yaml": "{apiVersion: v1, kind: Node, metadata: {name: n1}, " +
		"spec: {taints: [{key: drain, effect: NoExecute}]}}"})
	var job *batchv1.Job
	until(t, running, "the Job has finished", func(r state.Reader) bool {
		job, _ = state.Get[*batchv1.Job](r, state.Key{Namespace: "default", Name: "shards"})
		return object.JobFinished(job) && state.Len[*corev1.Pod](r) == 0
	})
	got, n := job.Status, starts.Load()
	if got.CompletedIndexes != "0" || *got.FailedIndexes != "1" || got.Failed != 1 || n != 2 {
		t.Errorf("%d containers started; the status is %+v", n, got)
	}
}
