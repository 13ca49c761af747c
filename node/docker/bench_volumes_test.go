//go:build integration

package docker

import (
	"context"
	"fmt"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// BenchmarkStartPodsWithVolumes starts 100 Pods without volumes, and 100 with four each: a new one for a claim, whose
// size is enforced, an emptyDir, a ConfigMap and a Secret. ratio is the time for the latter divided by that for the
// former.
func BenchmarkStartPodsWithVolumes(b *testing.B) {
	const pods = 100
	f := newFixture(b)
	check(b, f.pause.Load(b.Context()))
	var without, with time.Duration
	plain := func(round int) {
		without += inParallel(b, pods, func(_ context.Context, i int) error {
			return f.start(b, pod(fmt.Sprintf("plain-%d-%d", round, i), "sleep", "600"), 0)
		})
		f.removePods(b)
	}
	full := func(round int) {
		with += inParallel(b, pods, func(ctx context.Context, i int) error {
			return f.startFull(ctx, b, fmt.Sprintf("full-%d-%d", round, i))
		})
		f.removePods(b)
	}
	for round := 0; b.Loop(); round++ {
		if round%2 == 0 { // the second run finds a warmer engine
			plain(round)
			full(round)
		} else {
			full(round)
			plain(round)
		}
	}
	b.ReportMetric(without.Seconds()/float64(b.N), "s/100Pods")
	b.ReportMetric(with.Seconds()/float64(b.N), "s/100Pods-with-volumes")
	b.ReportMetric(with.Seconds()/without.Seconds(), "ratio")
}

// startFull starts a Pod with four volumes.
func (f *fixture) startFull(ctx context.Context, b *testing.B, name string) error {
	p := pod(name, "sleep", "600")
	p.Spec.Volumes = []corev1.Volume{
		{Name: "claim", VolumeSource: corev1.VolumeSource{
			PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: "data"},
		}},
		{Name: "scratch", VolumeSource: corev1.VolumeSource{EmptyDir: &corev1.EmptyDirVolumeSource{}}},
		{Name: "config", VolumeSource: corev1.VolumeSource{ConfigMap: &corev1.ConfigMapVolumeSource{}}},
		{Name: "secret", VolumeSource: corev1.VolumeSource{Secret: &corev1.SecretVolumeSource{}}},
	}
	for _, v := range p.Spec.Volumes {
		mount := corev1.VolumeMount{Name: v.Name, MountPath: "/" + v.Name}
		p.Spec.Containers[0].VolumeMounts = append(p.Spec.Containers[0].VolumeMounts, mount)
	}
	for _, volume := range []string{"config", "secret"} {
		files := []runtime.File{{Path: "settings", Mode: 0o644, Data: []byte("key: value\n")}}
		if err := f.WriteFiles(ctx, p, volume, files); err != nil {
			return err
		}
	}
	return f.withPV(localVolume("pv-"+name, "1Gi", nil)).start(b, p, 0)
}

func (f *fixture) removePods(b *testing.B) {
	b.Helper()
	b.StopTimer()
	defer b.StartTimer()
	all, err := f.Pods(b.Context())
	check(b, err)
	inParallel(b, len(all), func(ctx context.Context, i int) error { return f.RemovePod(ctx, all[i].Pod.UID) })
	volumes, err := f.Volumes(b.Context())
	check(b, err)
	for _, v := range volumes {
		check(b, f.EraseVolume(b.Context(), v.Name))
	}
}
