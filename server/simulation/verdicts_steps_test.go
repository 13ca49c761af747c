package simulation

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// This file has the steps of the trials that need more than one commit, or check more than the verdict.

func hasQuirk(pod *corev1.Pod, quirk string) bool {
	return slices.ContainsFunc(pod.Spec.Containers[0].Env, func(v corev1.EnvVar) bool { return v.Value == quirk })
}

func (c *siteCluster) mustRunWithout(tier, quirk string) {
	if slices.ContainsFunc(c.pods(tier), func(pod *corev1.Pod) bool { return hasQuirk(pod, quirk) }) {
		c.t.Errorf("%s still %s", tier, quirk)
	}
}

// statusesOfHead returns the states that the Git host has been told.
func (c *siteCluster) statusesOfHead() (states []string) {
	time.Sleep(10 * time.Second)
	for _, status := range c.forge.Recorded().Statuses {
		if status.Commit == c.git.head.String() {
			states = append(states, string(status.State))
		}
	}
	return states
}

func (c *siteCluster) mustHaveOriginalPodOfWeb() {
	isOriginal := func(pod *corev1.Pod) bool { return len(pod.Spec.Containers[0].Env) == 1 }
	if !slices.ContainsFunc(c.pods("web"), isOriginal) {
		c.t.Fatal("the last Pod that works has been stopped")
	}
}

func mustKeepOldPodOfWeb(c *siteCluster) {
	c.await("the commit has a verdict", func() bool {
		c.mustHaveOriginalPodOfWeb()
		return hasVerdict(c.head())
	})
}

// killWhileObserved returns a step that kills containers soon after the commit has converged.
func killWhileObserved(tiers ...string) func(*siteCluster) {
	return func(c *siteCluster) {
		c.mustConverge()
		time.Sleep(7 * time.Second)
		for _, tier := range tiers {
			c.kill(tier, 137)
		}
	}
}

func beginOutageWhileObserved(c *siteCluster) {
	c.mustConverge()
	c.visitors.isOutage.Store(true)
}

func (c *siteCluster) mustHaveDatabase() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if wait := time.Until(c.dbUpAt); wait > 0 {
		c.t.Errorf("the revision has converged %s before its database listens", wait)
	}
}

func pushDuringJob(c *siteCluster) {
	time.Sleep(10 * time.Second)
	first := c.pods("job")[0].UID
	c.push("'40'", "'1'")
	time.Sleep(20 * time.Second)
	if pods := c.pods("job"); len(pods) != 1 || pods[0].UID != first {
		c.t.Errorf("the first run has been cut off, or the second has begun: %s", c.head().Status.Message)
	}
}

func repairDatabaseAndBreakWeb(c *siteCluster) {
	c.finalVerdict()
	c.kill("db", 1) // it has no restart policy
	time.Sleep(10 * time.Second)
	c.push("256m", "300m", "if=/dev/zero", "if=/dev/urandom", "root=/bin", "root=/nope")
}

func mustRetryOnlyOnRequest(c *siteCluster) {
	const quirk = "crashes-after-1s"
	faulty, starts := display.ShortCommit(c.head().Name), c.startsOf(quirk)
	for _, edit := range [][]string{{"+README.md", "hello"}, {"root=/bin", "root=/bin\n    # unrelated"}} {
		c.push(edit...)
		if verdict := c.finalVerdict(); !strings.Contains(verdict, "the change with which commit "+faulty) {
			c.t.Errorf("the verdict does not name %s: %s", faulty, verdict)
		}
	}
	time.Sleep(10 * time.Second)
	if c.startsOf(quirk) != starts {
		c.t.Error("the release that has failed was started again")
	}
	c.push("\n    # unrelated", "")
	c.push() // an empty commit
	if c.finalVerdict(); c.startsOf(quirk) == starts {
		c.t.Error("an empty commit does not retry")
	}
	c.push(quirk, "none")
	c.mustConverge()
}

const (
	workingDigest = "sha256:0001"
	newerDigest   = "sha256:0002"
	brokenDigest  = "sha256:0bad"
)

// followTag makes api pull the tag busybox:main for each commit that changes it.
func (c *siteCluster) followTag() {
	c.engine.SetTag("busybox:main", workingDigest)
	c.push("busybox:1\n    entrypoint", "busybox:main\n    pull_policy: always\n    entrypoint")
	c.mustConverge()
}

func (c *siteCluster) mustRunImage(digest string) {
	for _, pod := range c.pods("api") {
		if got := pod.Status.ContainerStatuses[0].ImageID; got != digest {
			c.t.Errorf("api runs %s, want %s", got, digest)
		}
	}
	if images := c.active().Status.Images; len(images) != 1 || images[0].Digest != digest {
		c.t.Errorf("the revision lists the images %v, want %s", images, digest)
	}
}

func moveTagToBrokenImage(c *siteCluster) {
	c.followTag()
	c.engine.SetTag("busybox:main", brokenDigest)
	c.push(composeQuirk("api", "none")...)
}

func moveTagToWritingImage(c *siteCluster) {
	c.followTag()
	c.engine.SetTag("busybox:main", newerDigest)
	c.push(composeQuirk("api", "crashes-after-8s")...)
	time.Sleep(5 * time.Second)
	c.engine.WriteToVolumes()
}

func revertAfterMovedTag(c *siteCluster) {
	c.edit(inService("api", "deploy: {replicas: 2}")...)
	c.followTag()
	c.engine.SetTag("busybox:main", newerDigest)
	c.push("replicas: 2", "replicas: 3")
	c.mustConverge()
	c.mustRunImage(workingDigest)
	edit := composeQuirk("api", "none")
	c.push(edit...)
	c.mustConverge()
	c.mustRunImage(newerDigest)
	c.push(edit[1], edit[0])
	c.mustConverge()
	c.mustRunImage(workingDigest)
}

// enableBackups gives the volume of api a file, and waits for its first backup.
func (c *siteCluster) enableBackups() {
	for volume := range state.List[*corev1.PersistentVolume](c.view(), "") {
		must(c.t, os.WriteFile(filepath.Join(c.nodes["n1"].volumes, volume.Name, "rows"), []byte("1"), 0o600))
	}
	c.push("rollbackOnFailure: true,", "rollbackOnFailure: true, backups: {repository: "+c.t.TempDir()+"},")
	c.await("the volume has a backup", func() bool { return len(c.backupOfAPI().Snapshots) > 0 })
}

func (c *siteCluster) backupOfAPI() *object.BackupStatus {
	if backup, ok := state.Get[*object.Backup](c.view(), state.Key{Namespace: "shop", Name: "data"}); ok {
		return &backup.Status
	}
	return &object.BackupStatus{}
}

func updateAfterBackup(c *siteCluster) {
	c.enableBackups()
	time.Sleep(time.Minute)
	old := c.pods("api")[0].UID
	c.nodes["n1"].restic.SetDelay(20 * time.Second)
	c.push(append(composeQuirk("api", "crashes-after-8s"), newImageOfAPI...)...)
	time.Sleep(15 * time.Second)
	const waits = "waits for a backup of volume shop/data"
	if message := c.head().Status.Message; c.pods("api")[0].UID != old || !strings.Contains(message, waits) {
		c.t.Errorf("the old Pod does not serve during the backup: %s", message)
	}
	c.await("the new image runs", func() bool { return c.startsOf("crashes-after-8s") > 0 })
	c.engine.WriteToVolumes()
}

var newImageOfAPI = []string{"busybox:1\n    entrypoint", "busybox:2\n    entrypoint"}

// mustReport checks that a finding of health, and so an alert, matches a pattern.
func (c *siteCluster) mustReport(pattern string) {
	report := c.server.Load().Health.Current().Report(nil)
	matches := func(f health.Finding) bool { return regexp.MustCompile(pattern).MatchString(f.Cause) }
	if !slices.ContainsFunc(report.Findings, matches) {
		c.t.Errorf("no finding matches %q: %+v", pattern, report.Findings)
	}
}

func evictAfterWriting(c *siteCluster) {
	c.mustConverge()
	c.engine.WriteToVolumes()
	time.Sleep(2 * time.Second)
	evict := func(tx *state.Txn) { tx.Delete(c.pods("api")[0]) }
	must(c.t, c.server.Load().Store.Mutate(c.t.Context(), evict))
}

func restoreVolume(c *siteCluster) {
	c.enableBackups()
	c.mu.Lock()
	c.isRestored = true
	c.mu.Unlock()
	c.commit("restore\n\nRestore-Volume: shop/data@" + c.backupOfAPI().Snapshots[0].ID)
}
