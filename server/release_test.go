package server

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/agekey"
	"github.com/mainstay-cluster/mainstay/internal/jsontree"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/clusterkey"
	"github.com/mainstay-cluster/mainstay/manifest/loadtest"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/test/servertest"
)

// releaseCluster is a cluster with a key, and with the Secret and the Service that the chart looks up.
type releaseCluster struct {
	*fixture
	servertest.StartLog
	t       *testing.T
	key     *agekey.Key
	running *server
	stop    func() error
}

func newReleaseCluster(t *testing.T, settings string) *releaseCluster {
	t.Parallel()
	key := loadtest.NewKey(t)
	keyFile, err := clusterkey.Generate(key.Recipients())
	must(t, err)
	cluster := "{apiVersion: mainstay.dev/v1alpha1, kind: Cluster, metadata: {name: c}, spec: {" + settings + "}}"
	files := map[string]string{clusterkey.Path: string(keyFile), "mainstay.yaml": cluster}
	files["other.yaml"] = "{apiVersion: v1, kind: ConfigMap, metadata: {name: other}}"
	c := &releaseCluster{fixture: newFixture(t, files), t: t, key: key}
	c.host.Behave(c.Behave)
	c.configure = func(config *Config) { config.Key = key }
	c.running, c.stop = c.startUp(t)
	c.await(object.RevisionConverged)
	return c
}

func (c *releaseCluster) await(phase string) {
	c.t.Helper()
	head := state.Key{Name: c.head(c.t)[:12]}
	until(c.t, c.running, "the commit is "+phase, func(r state.Reader) bool {
		rev, ok := state.Get[*object.Revision](r, head)
		if ok && rev.IsRejectedOrHeld() {
			c.t.Fatalf("the commit is refused: %+v", rev.Status)
		}
		return ok && rev.Status.Phase == phase
	})
}

func (c *releaseCluster) deploy(version string, values map[string]any) {
	c.t.Helper()
	c.commit(c.t, servertest.NewReleaseStep(c.t, version, values).Repository(c.t, ""))
	c.await(object.RevisionConverged)
}

// write changes files without a commit.
func (c *releaseCluster) write(files map[string]string) {
	for name, text := range files {
		must(c.t, os.WriteFile(filepath.Join(c.repo, name), []byte(text), 0o644))
	}
}

// remove deletes the release, and waits until its Pods are gone.
func (c *releaseCluster) remove() {
	c.t.Helper()
	must(c.t, os.Remove(filepath.Join(c.repo, "release.yaml")))
	must(c.t, os.RemoveAll(filepath.Join(c.repo, "chart")))
	c.commit(c.t, nil)
	until(c.t, c.running, "the release is gone", commitConverged(c.head(c.t), 0))
}

// awaitResultsOnNode waits until the node has stored the result of every Job. A commit converges before that.
func (c *releaseCluster) awaitResultsOnNode() {
	c.t.Helper()
	eventually(c.t, "the node has all results", func() bool {
		records, err := c.host.Records(c.t.Context())
		must(c.t, err)
		for result := range state.List[*object.JobResult](c.running.store.View(), "") {
			if records[result.UID] == "" {
				return false
			}
		}
		return true
	})
}

// expectJobs checks which Jobs have run since the last check, in order.
func (c *releaseCluster) expectJobs(want ...string) {
	c.t.Helper()
	got := slices.DeleteFunc(c.Take(), servertest.IsServer)
	if !slices.Equal(want, got) {
		c.t.Fatalf("these Jobs have run: %q, want %q", got, want)
	}
}

const unheld = "holdDeletions: false"

var (
	installJobs = []string{"prepare 1.0.0", "seed 1.0.0", "users", "schema", "notify install"}
	upgradeJobs = []string{"migrate 1.1.0", "schema", "users", "flush", "notify upgrade"}
)

// stepResult is what a step has done.
type stepResult struct {
	Started []string       // the arguments of the containers, in order
	Objects map[string]any // all but hooks, by kind and name
}

func releaseSteps(t *testing.T) []servertest.ReleaseStep {
	return []servertest.ReleaseStep{
		servertest.NewReleaseStep(t, "1.0.0", nil),
		servertest.NewReleaseStep(t, "1.1.0", nil),
		servertest.NewReleaseStep(t, "1.2.0", nil),
		servertest.NewReleaseStep(t, "1.2.0", map[string]any{"user": "bob"}),
	}
}

// comparableObjects returns objects without the values that are random in Helm. passwords numbers those seen so far.
func comparableObjects(objects []map[string]any, passwords map[any]int) map[string]any {
	found := map[string]any{}
	for _, o := range objects {
		name := jsontree.At(o, "metadata", "name")
		if o["kind"] == "Job" || name == "redis" || name == "other" {
			continue
		}
		if data, ok := o["data"].(map[string]any); ok && o["kind"] == "Secret" {
			if passwords[data["PASSWORD"]] == 0 {
				passwords[data["PASSWORD"]] = len(passwords) + 1
			}
			data["PASSWORD"] = fmt.Sprint("password ", passwords[data["PASSWORD"]])
		}
		annotations, _ := jsontree.At(o, "spec", "template", "metadata", "annotations").(map[string]any)
		delete(annotations, "roll")
		delete(annotations, "checksum/mainstay")
		found[fmt.Sprint(o["kind"], " ", name)] = map[string]any{"data": o["data"], "spec": o["spec"]}
	}
	return found
}

const helmResults = "testdata/release/helm.json"

// TestRecordedHelmResultsAreCurrent checks helmResults against Helm's own actions.
func TestReleaseLivesAsUnderHelm(t *testing.T) {
	c := newReleaseCluster(t, "")
	var got, want []stepResult
	passwords := map[any]int{}
	for _, step := range releaseSteps(t) {
		c.commit(t, step.Repository(t, ""))
		c.await(object.RevisionConverged)
		var objects []map[string]any
		for source := range state.List[*object.Source](c.running.store.View(), "default") {
			var declared map[string]any
			must(t, json.Unmarshal(source.Spec.Declared, &declared))
			if !strings.Contains(source.Spec.APIVersion, ".") { // as have the HelmRelease and its Inventory
				objects = append(objects, declared)
			}
		}
		got = append(got, stepResult{c.Take(), comparableObjects(objects, passwords)})
	}
	recorded, err := os.ReadFile(helmResults)
	must(t, err)
	must(t, json.Unmarshal(recorded, &want))
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-Helm +Mainstay):\n%s", diff)
	}

	c.commit(t, map[string]string{"other.yaml": "{apiVersion: v1, kind: ConfigMap, metadata: {name: another}}"})
	c.await(object.RevisionConverged)
	if started := c.Take(); len(started) > 0 {
		t.Errorf("P4: an unrelated commit has started %q", started)
	}
}

func TestP8PlanSaysWhichHooksRun(t *testing.T) {
	c := newReleaseCluster(t, "")
	c.deploy("1.0.0", nil)
	c.write(servertest.NewReleaseStep(t, "1.1.0", nil).Repository(t, ""))
	_, out := c.planDirectory(t, c.repo)
	var again []string
	for line := range strings.Lines(out) {
		if _, name, ok := strings.Cut(line, "Job default/"); ok && strings.Contains(line, "runs again") {
			again = append(again, strings.Fields(name)[0])
		}
	}
	if strings.Contains(out, "waits for Job prepare") {
		t.Errorf("a workload waits for a hook that is skipped:\n%s", out)
	}
	if want := []string{"flush", "migrate", "notify-upgrade", "schema", "users"}; !slices.Equal(again, want) {
		t.Errorf("%q run again, want %q:\n%s", again, want, out)
	}
}

func TestRebuildThatFindsPodsIsNoInstall(t *testing.T) {
	c := newReleaseCluster(t, "")
	c.deploy("1.0.0", nil)
	c.expectJobs(installJobs...)
	rebuild := func(version string) {
		c.awaitResultsOnNode()
		must(t, c.stop())
		must(t, os.RemoveAll(c.data))
		files := servertest.NewReleaseStep(t, version, nil).Repository(t, "")
		files["README.md"] = version
		c.commit(t, files)
		c.running, c.stop = c.startUp(t)
		c.await(object.RevisionConverged)
	}
	rebuild("1.0.0")
	if started := c.Take(); len(started) > 0 {
		t.Fatalf("the rebuild has started %q", started)
	}
	rebuild("1.1.0")
	want := slices.Insert(slices.Clone(upgradeJobs), 2, "serve random", "serve revision", "serve time", "serve version")
	if diff := cmp.Diff(want, c.Take()); diff != "" {
		t.Errorf("a rebuild from a later commit is no upgrade (-want +got):\n%s", diff)
	}
}

func TestP13ReleaseThatReturnsToItsVolumeIsNoInstall(t *testing.T) {
	c := newReleaseCluster(t, unheld)
	c.deploy("1.0.0", nil)
	c.expectJobs(installJobs...)
	c.remove()
	c.deploy("1.0.0", nil)
	c.expectJobs(servertest.RestoreJobs...)
	c.deploy("1.1.0", nil)
	c.expectJobs(upgradeJobs...)
}

func TestFailedInstallContinuesWithNextCommit(t *testing.T) {
	c := newReleaseCluster(t, "")
	c.commit(t, servertest.NewReleaseStep(t, "1.0.0", map[string]any{"failing": "users"}).Repository(t, ""))
	c.await(object.RevisionFailed)
	c.expectJobs("prepare 1.0.0", "seed 1.0.0", "users")
	c.deploy("1.0.0", nil)
	c.expectJobs("users", "schema", "notify install")
}

func TestP8PlanKnowsThatAnInstallHasNotFinished(t *testing.T) {
	c := newReleaseCluster(t, "")
	broken := servertest.NewReleaseStep(t, "1.0.0", nil).Repository(t, "")
	const helpers = "chart/templates/_helpers.tpl"
	const onlyForHooks = `{{ empty .hook | ternary "missing" "hello:1.0" }}`
	broken[helpers] = strings.Replace(broken[helpers], `"hello:1.0"`, onlyForHooks, 1)
	c.commit(t, broken)
	until(t, c.running, "the workloads have Pods", func(r state.Reader) bool { return state.Len[*corev1.Pod](r) == 7 })
	c.write(servertest.NewReleaseStep(t, "1.0.0", nil).Repository(t, ""))
	_, out := c.planDirectory(t, c.repo)
	if !strings.Contains(out, "Job default/migrate (does not run now)") {
		t.Errorf("the plan does not say that the install continues:\n%s", out)
	}
}

func TestRolledBackInstallIsRepeated(t *testing.T) {
	c := newReleaseCluster(t, "rollbackOnFailure: true")
	c.commit(t, servertest.NewReleaseStep(t, "1.0.0", map[string]any{"failing": "seed"}).Repository(t, ""))
	until(t, c.running, "the commit is rolled back", func(r state.Reader) bool {
		return state.Len[*corev1.PersistentVolume](r) == 1 && state.Len[*corev1.Pod](r) == 0 &&
			state.Len[*object.Inventory](r) == 0
	})
	c.expectJobs("prepare 1.0.0", "seed 1.0.0")
	c.deploy("1.0.0", nil)
	c.expectJobs(installJobs...)
}

func TestHooksCanBeDisabledForOneEvent(t *testing.T) {
	c := newReleaseCluster(t, "")
	for _, step := range []struct {
		version, spec string
		want          []string
	}{
		{"1.0.0", "install: {disableHooks: true}", nil},
		{"1.1.0", "install: {disableHooks: true}", upgradeJobs},
		{"1.2.0", "upgrade: {disableHooks: true}", nil},
	} {
		c.commit(t, servertest.NewReleaseStep(t, step.version, nil).Repository(t, step.spec))
		c.await(object.RevisionConverged)
		c.expectJobs(step.want...)
	}
}
