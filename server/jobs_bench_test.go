package server

import (
	"fmt"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/controllers/garbagecollector"
	"github.com/mainstay-cluster/mainstay/controllers/job"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/plan/plantest"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
	"github.com/mainstay-cluster/mainstay/test/servertest"
)

const (
	manyJobs     = 5000
	manyJobNodes = 100
	// feedsForget is longer than the store's feeds keep a burst of changes. They follow the real clock.
	feedsForget = 80 * time.Second
)

func shortJob(i int) string {
	return fmt.Sprintf(`apiVersion: batch/v1
kind: Job
metadata: {name: short-%d, namespace: default}
spec:
  ttlSecondsAfterFinished: 1800
  template:
    spec: {restartPolicy: Never, containers: [{name: main, image: "hello:1.0"}]}
`, i)
}

// BenchmarkManyJobs runs 5 000 Jobs of one Pod each on a server with 100 simulated agents. The figures for cpu and
// memory include the agents. Declared Jobs leave their Sources and results behind, for as long as Git declares them.
func BenchmarkManyJobs(b *testing.B) {
	b.Run("declared", func(b *testing.B) {
		benchmarkJobs(b, func(s *fixture, _ *server) {
			var all []string
			for i := range manyJobs {
				all = append(all, shortJob(i))
			}
			s.commit(b, map[string]string{"jobs.yaml": strings.Join(all, "---\n")})
		})
	})
	b.Run("as by CronJobs", func(b *testing.B) {
		benchmarkJobs(b, func(_ *fixture, running *server) {
			statetest.Update(b, running.store, func(tx *state.Txn) {
				for i := range manyJobs {
					tx.Create(plantest.Desired(b, "job.yaml", shortJob(i)).Object)
				}
			})
		})
	})
}

func benchmarkJobs(b *testing.B, create func(*fixture, *server)) {
	s := newFixture(b, map[string]string{"first.yaml": "{apiVersion: v1, kind: ConfigMap, metadata: {name: first}}"})
	running, _ := s.startServer(b)
	until(b, running, "the cluster is known", func(r state.Reader) bool { return state.Len[*object.Cluster](r) == 1 })
	fleet(b, running, manyJobNodes, &agentNetwork{})
	until(b, running, "every node is there", func(r state.Reader) bool {
		return state.Len[*corev1.Node](r) == manyJobNodes && servertest.Converged(0)(r)
	})
	b.ReportMetric(heapMiB(), "before-MiB")

	began, spent := time.Now(), cpuTime(b)
	create(s, running)
	next := 0 // All Jobs before this one are complete.
	until(b, running, "all Jobs are complete", func(r state.Reader) bool {
		for ; next < manyJobs; next++ {
			j, ok := state.Get[*batchv1.Job](r, state.Key{Namespace: "default", Name: fmt.Sprint("short-", next)})
			if !ok || object.JobCondition(j, batchv1.JobComplete) == nil {
				return false
			}
		}
		return true
	})
	b.ReportMetric(time.Since(began).Seconds(), "complete-s")
	b.ReportMetric((cpuTime(b) - spent).Seconds(), "cpu-s")
	b.ReportMetric(heapMiB(), "complete-MiB")
	if n := state.Len[*corev1.Pod](running.store.View()); n != manyJobs {
		b.Errorf("%d Pods ran, want %d", n, manyJobs)
	}

	skipAnHour(b, running)
	b.ReportMetric(heapMiB(), "hour-later-MiB")
	b.ReportMetric(0, "ns/op")
}

// skipAnHour runs the controllers that delete old objects with a clock that is an hour ahead.
func skipAnHour(b *testing.B, running *server) {
	later := time.Now().Add(time.Hour)
	statetest.Update(b, running.store, func(tx *state.Txn) { // The controller that restores Jobs has the real clock.
		for result := range state.List[*object.JobResult](running.store.View(), "") {
			aged := result.DeepCopy()
			aged.Spec.FinishedAt.Time = aged.Spec.FinishedAt.Add(-time.Hour)
			tx.Update(aged)
		}
	})
	err := engine.RunUntilIdle(b.Context(), running.store, []engine.Controller{job.TTLController()}, later)
	if err != nil {
		b.Fatal(err)
	}
	until(b, running, "Jobs and Pods are gone", func(r state.Reader) bool {
		return state.Len[*batchv1.Job](r)+state.Len[*corev1.Pod](r) == 0
	})
	if err := engine.RunUntilIdle(b.Context(), running.store, garbagecollector.Controllers(), later); err != nil {
		b.Fatal(err)
	}
	time.Sleep(feedsForget)
	running.store.CompactFeeds()
}

func heapMiB() float64 {
	runtime.GC()
	runtime.GC() // The second one empties the pools.
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return float64(stats.HeapAlloc) / (1 << 20)
}

func cpuTime(b *testing.B) time.Duration {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		b.Fatal(err)
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
