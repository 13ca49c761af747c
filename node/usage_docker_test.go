//go:build integration

package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/mainstay-cluster/mainstay/internal/usage"
	"github.com/mainstay-cluster/mainstay/node/docker"
	"github.com/mainstay-cluster/mainstay/node/meter"
	"github.com/mainstay-cluster/mainstay/test/testhost"
)

// sampled starts Pods on a real engine and stops their agent. It returns the Pods with their statuses, and a sampler
// for that engine.
func sampled(t testing.TB, pods ...*corev1.Pod) (*meter.Sampler, []*corev1.Pod) {
	h := testhost.Local(t)
	h.BusyboxImage(t, busybox)
	s := newServer()
	stop := onDocker(t, h, s)
	s.until(t, "registered", s.registered(1))
	for batch := range slices.Chunk(pods, 20) {
		s.bind(batch...)
		unready := func(p *corev1.Pod) bool { return s.show(p.UID) != "Running app#0:Ready" }
		s.until(t, "ready", func() bool { return !slices.ContainsFunc(batch, unready) })
	}
	stop()
	rt, err := docker.New(docker.Config{
		Cluster: "c1",
		Host:    h.DockerHost(),
		DataDir: filepath.Join(h.Dir, "mainstay"),
		Log:     quiet(),
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { // removing 100 Pods can take longer than onDocker allows
		if err := errors.Join(rt.Cleanup(context.Background()), rt.Close()); err != nil {
			t.Errorf("cleanup: %v", err)
		}
	})
	for i, pod := range pods {
		pods[i] = s.reportedPod(pod)
	}
	return &meter.Sampler{Meter: rt, Log: quiet()}, pods
}

func TestUsageOfARealContainer(t *testing.T) {
	pod := busyboxPod("busy")
	pod.Spec.Containers[0].Command = []string{"sh", "-c", "while :; do :; done"}
	pod.Spec.Containers[0].Resources.Limits = corev1.ResourceList{corev1.ResourceCPU: resource.MustParse("50m")}
	s, pods := sampled(t, pod)
	var got *usage.Report
	timeout := time.After(2 * time.Minute)
	isBusy := func(c usage.Container) bool { return c.Millicores > 0 && c.Throttling.Time > 0 }
	for got == nil || got.Total == nil || len(got.Pods) == 0 || !isBusy(got.Pods[0].Containers[0]) {
		select {
		case <-time.After(50 * time.Millisecond):
			got = s.Measure(t.Context(), pods)
		case <-timeout:
			t.Fatalf("a busy container shows no cpu usage or no throttling: %+v", got)
		}
	}
	if used := got.Pods[0].Containers[0].Memory; used <= 0 || used >= got.Total.Memory {
		t.Errorf("the container uses %d bytes, the node %d", used, got.Total.Memory)
	}
}

// BenchmarkMeasureHundredPodsOnDocker reports the share of a core that it takes to measure 100 Pods and encode the
// report, at the agent's interval.
func BenchmarkMeasureHundredPodsOnDocker(b *testing.B) {
	var pods []*corev1.Pod
	for i := range 100 {
		pods = append(pods, busyboxPod(fmt.Sprint("p", i)))
	}
	s, pods := sampled(b, pods...)
	s.Measure(b.Context(), pods)
	before := cpuTime(b)
	for b.Loop() {
		time.Sleep(time.Second) // in real use, the processor's caches are cold, too
		report := s.Measure(b.Context(), pods)
		if _, err := json.Marshal(report); err != nil || len(report.Pods) != len(pods) {
			b.Fatalf("%d Pods measured: %v", len(report.Pods), err)
		}
	}
	each := (cpuTime(b) - before) / time.Duration(b.N)
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(each.Seconds()*1000, "cpu-ms/op")
	b.ReportMetric(100*each.Seconds()/usage.ReportInterval.Seconds(), "%core")
}

func cpuTime(t testing.TB) time.Duration {
	var used syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &used); err != nil {
		t.Fatal(err)
	}
	return time.Duration(used.Utime.Nano() + used.Stime.Nano())
}
