//go:build integration

package simulation

import (
	"crypto/tls"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"runtime/pprof"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

var (
	ageDays    = flag.Int("age-days", 2, "how many days the cluster of TestClusterGrowsOld lives")
	ageCommits = flag.Int("age-commits", 25, "how many commits it gets in that time")
)

const (
	day = 24 * time.Hour
	// A cluster is grown once it has all the revisions and backups that it keeps.
	grownCommits, grownDays = 300, 30
	nightlyWork             = `apiVersion: batch/v1
kind: CronJob
metadata: {name: report}
spec:
  schedule: "0 3 * * *"
  jobTemplate: {spec: {template: {spec: {restartPolicy: Never, containers: [{name: migrate, image: "app:1"}]}}}}
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata: {name: self-signed}
spec: {selfSigned: {}}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: {name: site}
spec: {secretName: site, dnsNames: [shop.test], privateKey: {algorithm: ECDSA}, issuerRef: {name: self-signed}}
`
)

// TestClusterGrowsOld runs one server and one agent without a restart. `make age` gives it 400 days, which outlast
// every certificate and token but the CA's. What the cluster stores and what a commit costs must level off.
//
// It is not parallel, because it measures the process. With -artifacts, it keeps a heap profile of each day.
func TestClusterGrowsOld(t *testing.T) {
	profiles := t.ArtifactDir()
	inVirtualTime(t, func(t *testing.T) {
		l := newTeamLife(t, 0, []string{"blog"})
		delete(l.nodes, "n2") // most of the test's time goes into idle agents
		l.poll = time.Hour    // each push asks for a poll
		l.useGitHost()
		l.files["nightly.yaml"] = []byte(nightlyWork)
		l.pushGood(l.shop, "nightly work")
		l.begin(func(l *teamLife) {
			var grown []map[string]int
			for today, commits := 1, 0; today <= *ageDays; today++ {
				evening := time.Now().Add(day)
				due := *ageCommits * today / *ageDays
				allocations := l.work(due - commits)
				commits = due
				time.Sleep(time.Until(evening))
				l.settle()
				l.checkNightlyWork()
				sizes := l.measure()
				sizes["allocations of a commit"] = allocations
				writeHeapProfile(t, filepath.Join(profiles, fmt.Sprintf("day-%d.heap", today)))
				fmt.Printf("day %d, %d commits: %v\n", today, commits, sizes)
				if today >= grownDays && commits >= grownCommits {
					grown = append(grown, sizes)
				}
			}
			checkLevel(t, grown)
		})
	})
}

// work makes a day's commits, and returns how many allocations the last one took, which is always of the same kind.
func (l *teamLife) work(commits int) (allocations int) {
	l.changePulls()
	for range commits - 1 {
		next := l.nextRelease(oneOf(l, works, works, works, works, works, works, noBuild, exits))
		l.push(oneOf(l, l.repos()...), next, object.CheckPassed, time.Second, "release")
		l.db.write()
		time.Sleep(l.upTo(5 * time.Minute))
	}
	for len(l.pulls) > 0 {
		l.closePull(0)
	}
	time.Sleep(time.Minute)
	l.callWebhook() // only a poll forgets a preview that is gone
	l.settle()
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	l.pushGood(l.shop, "release")
	time.Sleep(2 * time.Minute)
	runtime.ReadMemStats(&after)
	return int(after.Mallocs - before.Mallocs)
}

func (l *teamLife) checkNightlyWork() {
	secret, ok := state.Get[*corev1.Secret](l.view(), state.Key{Namespace: "default", Name: "site"})
	if !ok {
		l.t.Fatal("the certificate is missing")
	}
	pair, err := tls.X509KeyPair(secret.Data[corev1.TLSCertKey], secret.Data[corev1.TLSPrivateKeyKey])
	must(l.t, err)
	if time.Until(pair.Leaf.NotAfter) < 20*day {
		l.t.Fatalf("the certificate expires at %s", pair.Leaf.NotAfter)
	}
	isRecent := func(pod *corev1.Pod) bool { return time.Since(pod.CreationTimestamp.Time) <= day+time.Hour }
	if !slices.ContainsFunc(slices.Collect(state.List[*corev1.Pod](l.view(), "default")), isRecent) {
		l.t.Fatal("the nightly job has not run")
	}
	if last := l.backups("data").Snapshots[0].Time; time.Since(last.Time) > day+time.Hour {
		l.t.Fatalf("the last backup is from %s", last)
	}
}

func writeHeapProfile(t *testing.T, path string) {
	file, err := os.Create(path)
	must(t, err)
	must(t, errors.Join(pprof.WriteHeapProfile(file), file.Close()))
}

type byteCounter int

func (c *byteCounter) Write(p []byte) (int, error) {
	*c += byteCounter(len(p))
	return len(p), nil
}

// measure returns sizes by name. It first drops what the test itself has collected.
func (l *teamLife) measure() map[string]int {
	l.forgetHistory()
	synctest.Wait()
	runtime.GC()
	runtime.GC() // this one empties the pools
	var memory runtime.MemStats
	runtime.ReadMemStats(&memory)
	var snapshot byteCounter
	view := l.server.Load().Store.View()
	must(l.t, view.Persist(&snapshot))
	sizes := map[string]int{
		"objects":               view.ObjectCount(),
		"KiB of a snapshot":     int(snapshot) >> 10,
		"KiB of heap":           int(memory.HeapAlloc >> 10),
		"goroutines":            runtime.NumGoroutine(),
		"KiB on the server":     sizeOfDirectory(l.dataDir) >> 10,
		"KiB on the nodes":      0,
		"built images on nodes": 0,
	}
	for _, n := range l.nodes {
		images, _ := n.engine.BuiltImages(uninterrupted) // it cannot fail
		sizes["built images on nodes"] += len(images)
		sizes["KiB on the nodes"] += sizeOfDirectory(n.dataDir) >> 10
	}
	return sizes
}

func (l *teamLife) forgetHistory() {
	l.journal = slices.Clone(l.journal[max(0, len(l.journal)-50):])
	for _, r := range l.repos() {
		r.commits = slices.Clone(r.commits[max(0, len(r.commits)-200):]) // more than the cluster keeps
	}
	l.output.Drain()
	l.outages.Drain()
	l.alerts.Drain()
	l.forge.Forget()
	for _, n := range l.nodes {
		n.engine.ForgetCalls()
	}
	l.db.mu.Lock()
	defer l.db.mu.Unlock()
	l.db.versions = slices.Clone(l.db.versions[len(l.db.versions)-1:])
}

func sizeOfDirectory(dir string) (size int) {
	_ = filepath.WalkDir(dir, func(_ string, entry fs.DirEntry, err error) error {
		if err != nil {
			return nil // it has just been deleted
		}
		if info, err := entry.Info(); err == nil && !entry.IsDir() {
			size += int(info.Size())
		}
		return nil
	})
	return size
}

// checkLevel compares the largest sizes of the last third of the days with those of the first third.
func checkLevel(t *testing.T, days []map[string]int) {
	const tolerance = 1.25
	third := len(days) / 3
	if third == 0 {
		return
	}
	largest := func(days []map[string]int, name string) (size int) {
		for _, sizes := range days {
			size = max(size, sizes[name])
		}
		return size
	}
	for _, name := range slices.Sorted(maps.Keys(days[0])) {
		early, late := largest(days[:third], name), largest(days[len(days)-third:], name)
		if float64(late) > tolerance*float64(early) {
			t.Errorf("%s: %d in the end, but %d at first", name, late, early)
		}
	}
}
