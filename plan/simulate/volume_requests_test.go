package simulate_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/controllers/restore"
	"github.com/mainstay-cluster/mainstay/controllers/volumetask"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/kube"
	"github.com/mainstay-cluster/mainstay/internal/trailer"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/plan/effect"
	"github.com/mainstay-cluster/mainstay/plan/simulate"
	"github.com/mainstay-cluster/mainstay/sched"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

// repository makes commits to a cluster with backups.
type repository struct {
	t       *testing.T
	store   *state.Store
	commits int
}

func newRepository(t *testing.T, apps ...string) *repository {
	objects := nodes("n1", "n2")
	for _, o := range objects {
		if node, ok := o.(*corev1.Node); ok {
			node.Status.DeclaredFeatures = []string{object.FeatureRestic, object.FeatureVolumeTasks}
		} else {
			kube.Default(o)
		}
	}
	r := &repository{t: t, store: statetest.New(t, objects...)}
	r.commit("", apps...)
	return r
}

// appManifests returns the manifests of apps. Each is "KIND NAMESPACE/NAME", and may be followed by fields of its
// claim. A Deployment has a claim of that name; the StatefulSets "set" and "retaining" have one template, data.
func appManifests(apps []string) []string {
	const (
		spec = "spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}, %[3]s}"
		pod  = "selector: {matchLabels: {app: %[4]s}}, template: {metadata: {labels: {app: %[4]s}}, " +
			"spec: {containers: [{name: main, image: 'db:1'}], %[5]s}}"
		meta = "metadata: {namespace: %[1]s, name: %[4]s}, "
		set  = "{apiVersion: apps/v1, kind: StatefulSet, " + meta + "spec: {" + pod +
			", volumeClaimTemplates: [{metadata: {name: data}, " + spec + "}], " +
			"persistentVolumeClaimRetentionPolicy: {whenDeleted: %[6]s}}}"
	)
	const cluster = "{apiVersion: %s, kind: Cluster, metadata: {name: test}, spec: {backups: {repository: /b}}}"
	all := []string{fmt.Sprintf(cluster, object.GroupVersion)}
	for i, app := range apps {
		words := append(strings.SplitN(app, " ", 3), "")
		namespace, name, _ := strings.Cut(words[1], "/")
		if namespace != "default" {
			all = append(all, "{apiVersion: v1, kind: Namespace, metadata: {name: "+namespace+"}}")
		}
		if policy := map[string]string{"set": "Delete", "retaining": "Retain"}[words[0]]; policy != "" {
			all = append(all, fmt.Sprintf(set, namespace, name, words[2], name, "", policy))
			continue
		}
		volumes := "volumes: [{name: v, persistentVolumeClaim: {claimName: " + name + "}}]"
		const claim = "{apiVersion: v1, kind: PersistentVolumeClaim, " + meta + spec + "}"
		all = append(all, fmt.Sprintf(claim, namespace, name, words[2], name),
			fmt.Sprintf("{apiVersion: apps/v1, kind: Deployment, "+meta+"spec: {"+pod+"}}",
				namespace, name, "", fmt.Sprint("app", i), volumes))
	}
	return all
}

func (r *repository) input(message string, apps []string) (simulate.Cluster, []plan.Desired, simulate.Commit) {
	cluster := liveCluster()
	cluster.Controllers = append(cluster.Controllers, volumetask.Controller(sched.FindNodes), restore.Controller())
	r.commits++
	return cluster, desired(r.t, appManifests(apps)...), simulate.Commit{
		Hash:      fmt.Sprint("commit", r.commits),
		Deletes:   plan.DeletedVolumes(message),
		Transfers: plan.TransferTrailers(message),
	}
}

// commit activates a commit, and checks that all Pods then run.
func (r *repository) commit(message string, apps ...string) {
	r.t.Helper()
	cluster, wanted, commit := r.input(message, apps)
	if err := simulate.CommitAndConverge(r.t.Context(), r.store, cluster, wanted, commit); err != nil {
		r.t.Fatal(err)
	}
	for task := range state.List[*object.VolumeTask](r.store.View(), "") {
		r.t.Fatalf("task %s is left in step %s: %s", task.Name, task.Spec.Step, task.Spec.Waiting)
	}
	pods := slices.Collect(state.List[*corev1.Pod](r.store.View(), ""))
	if len(pods) != len(apps) || slices.ContainsFunc(pods, func(p *corev1.Pod) bool { return p.Spec.NodeName == "" }) {
		r.t.Fatalf("want %d Pods that run, got %v", len(apps), pods)
	}
}

func (r *repository) plan(message string, apps ...string) effect.Report {
	r.t.Helper()
	cluster, wanted, commit := r.input(message, apps)
	report, err := simulate.Run(r.t.Context(), r.store.View(), cluster, wanted, commit)
	if err != nil {
		r.t.Fatal(err)
	}
	return report
}

func (r *repository) volume(claim string) string {
	r.t.Helper()
	namespace, name, _ := strings.Cut(claim, "/")
	c, ok := state.Get[*corev1.PersistentVolumeClaim](r.store.View(), state.Key{Namespace: namespace, Name: name})
	if !ok || c.Status.Phase != corev1.ClaimBound {
		r.t.Fatalf("claim %s is not bound: %+v", claim, c)
	}
	return c.Spec.VolumeName
}

func (r *repository) countVolumes() int { return state.Len[*corev1.PersistentVolume](r.store.View()) }

// listBackups gives claim default/a the backups aaaaaaaa and bbbbbbbb, of noon on the first and second of March.
func (r *repository) listBackups() {
	noon := func(day int) metav1.Time { return metav1.Date(2026, time.March, day, 12, 0, 0, 0, time.UTC) }
	backup := &object.Backup{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "a"}}
	backup.Status.Snapshots = []object.BackupSnapshot{{ID: "bbbbbbbb", Time: noon(2)}, {ID: "aaaaaaaa", Time: noon(1)}}
	statetest.Put(r.t, r.store, backup)
}

var renames = map[string]struct{ before, after, old, fresh string }{
	"claim":                  {"claim default/a", "claim default/b", "default/a", "default/b"},
	"namespace":              {"claim shop/a", "claim store/a", "shop/a", "store/a"},
	"StatefulSet":            {"set default/a", "set default/b", "default/data-a-0", "default/data-b-0"},
	"StatefulSet, namespace": {"set shop/a", "set store/a", "shop/data-a-0", "store/data-a-0"},
	"retained claims":        {"retaining default/a", "retaining default/b", "default/data-a-0", "default/data-b-0"},
	"claim to StatefulSet":   {"claim default/a", "set default/b", "default/a", "default/data-b-0"},
}

func TestP13RenameVolumeCanBeReverted(t *testing.T) {
	for name, tc := range renames {
		t.Run(name, func(t *testing.T) {
			r := newRepository(t, tc.before)
			data := r.volume(tc.old)
			r.commit("Rename-Volume: "+tc.old+" "+tc.fresh, tc.after)
			if got := r.volume(tc.fresh); got != data || r.countVolumes() != 1 {
				t.Errorf("the new claim has volume %s of %d, want only %s", got, r.countVolumes(), data)
			}
			r.commit("Revert", tc.before)
			if got := r.volume(tc.old); got != data || r.countVolumes() != 1 {
				t.Errorf("after a revert, the claim has volume %s of %d, want only %s", got, r.countVolumes(), data)
			}
		})
	}
}

func TestRenameVolumeInLaterCommitReleasesEmptyVolume(t *testing.T) {
	for name, tc := range renames {
		t.Run(name, func(t *testing.T) {
			r := newRepository(t, tc.before)
			data := r.volume(tc.old)
			r.commit("", tc.after)
			for range 2 { // Repeating the line changes nothing.
				r.commit("Rename-Volume: "+tc.old+" "+tc.fresh, tc.after)
				if got := r.volume(tc.fresh); got != data || r.countVolumes() != 2 {
					t.Errorf("the new claim has volume %s of %d, want %s of 2", got, r.countVolumes(), data)
				}
			}
			r.commit("Revert", tc.before)
			if got := r.volume(tc.old); got != data {
				t.Errorf("after a revert, the claim has volume %s, want %s", got, data)
			}
		})
	}
}

func TestPlanSuggestsRenameVolume(t *testing.T) {
	for name, tc := range map[string]struct{ before, after, want []string }{
		"claim":     {[]string{"claim default/a"}, []string{"claim default/b"}, []string{"default/a default/b"}},
		"namespace": {[]string{"set p/a"}, []string{"set q/a"}, []string{"p/data-a-0 q/data-a-0"}},
		"StatefulSet": {[]string{"set default/a"}, []string{"set default/b"},
			[]string{"default/data-a-0 default/data-b-0"}},
		"retained claims": {[]string{"retaining default/a"}, []string{"retaining default/b"},
			[]string{"default/data-a-0 default/data-b-0"}},
		"two candidates": {[]string{"claim default/a"}, []string{"claim default/b", "claim default/c"}, nil},
		"unrelated":      {[]string{"claim p/a"}, []string{"claim q/b"}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRepository(t, tc.before...)
			lines := r.plan("", tc.after...).Renames
			var got []string
			for i, line := range lines {
				lines[i], _ = trailer.CutScope(line)
				got = append(got, strings.TrimPrefix(lines[i], "Rename-Volume: "))
			}
			if diff := cmp.Diff(tc.want, got); diff != "" {
				t.Fatalf("renames (-want +got):\n%s", diff)
			}
			if with := r.plan(strings.Join(lines, "\n"), tc.after...); len(lines) > 0 &&
				len(with.Volumes)+len(with.Problems)+len(with.Renames) > 0 {
				t.Errorf("with the line: %v, %v, %v", with.Volumes, with.Problems, with.Renames)
			}
		})
	}
}

// The first rename has left the new name a volume, and the revert must not give that one to the old name.
func TestPlanSuggestsRenameVolumeAgainAfterRevert(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const before, after = "claim p/a", "claim q/a"
		r := newRepository(t, before)
		time.Sleep(time.Minute)
		r.commit("", after)
		if lines := r.plan("", before).Renames; len(lines) > 0 {
			t.Errorf("the revert suggests %q", lines)
		}
		r.commit("Revert", before)
		const rename = "Rename-Volume: p/a q/a"
		want := []string{rename + " (cluster test)"}
		if diff := cmp.Diff(want, r.plan("", after).Renames); diff != "" {
			t.Errorf("renames (-want +got):\n%s", diff)
		}
		if lines := r.plan(rename, after).Renames; len(lines) > 0 {
			t.Errorf("with the line, the plan suggests %q", lines)
		}
	})
}

func TestP13RestoreVolumeCanBeUndone(t *testing.T) {
	const app = "claim default/a"
	r := newRepository(t, app)
	r.listBackups()
	first := r.volume("default/a")
	r.commit("Restore-Volume: default/a@latest", app)
	restored := r.volume("default/a")
	if restored == first || r.countVolumes() != 2 {
		t.Fatalf("the claim has volume %s of %d, want a new one of 2", restored, r.countVolumes())
	}
	for _, want := range []string{first, first, restored} {
		r.commit("Restore-Volume: default/a@"+want, app)
		if got := r.volume("default/a"); got != want || r.countVolumes() != 2 {
			t.Errorf("the claim has volume %s of %d, want %s of 2", got, r.countVolumes(), want)
		}
	}
}

func TestP9InvalidVolumeTrailerRejectsCommit(t *testing.T) {
	apps := []string{"claim default/a", "claim default/b"}
	r := newRepository(t, append(apps, "claim default/gone")...)
	r.listBackups()
	for message, want := range map[string]string{
		"Restore-Volume:":                                                    "write Restore-Volume: NAMESPACE",
		"Restore-Volume: default/a":                                          "write Restore-Volume: NAMESPACE",
		"Restore-Volume: a@latest":                                           "write Restore-Volume: NAMESPACE",
		"Restore-Volume: default/a@2026-03-02 10:00":                         "write Restore-Volume: NAMESPACE",
		"Restore-Volume: default/a@yesterday":                                "neither a date nor a volume",
		"Restore-Volume: default/a@" + r.volume("default/b"):                 "neither a date nor a volume",
		"Restore-Volume: default/a@2026-02-28":                               "is from 2026-03-01T12:00:00Z",
		"Restore-Volume: default/gone@latest":                                "declares neither claim default/gone",
		"Restore-Volume: default/a@latest\nDelete-Volume: default/a":         "another line also names claim default/a",
		"Rename-Volume: default/gone":                                        "write Rename-Volume: OLD",
		"Rename-Volume: default/a default/b":                                 "claim default/a is still declared",
		"Rename-Volume: default/x default/b":                                 "claim default/x has no volume",
		"Rename-Volume: default/gone default/x":                              "declares neither claim default/x",
		"Rename-Volume: default/gone default/b\nDelete-Volume: default/gone": "also names claim default/gone",
	} {
		if got := r.plan(message, apps...).Problems; len(got) != 1 || !strings.Contains(got[0].Message, want) {
			t.Errorf("%q: problems %v, want %q", message, got, want)
		}
	}
}

func TestRestoreVolumeSelectsBackup(t *testing.T) {
	r := newRepository(t, "claim default/a")
	r.listBackups()
	for when, want := range map[string]string{
		"latest":                    "bbbbbbbb",
		"2026-03-01":                "aaaaaaaa",
		"2026-03-02":                "bbbbbbbb",
		"2026-03-02T12:00:00Z":      "bbbbbbbb",
		"2026-03-02T12:59:59+01:00": "aaaaaaaa",
		"aaaaaaaa":                  "aaaaaaaa",
	} {
		report := r.plan("restore-volume:  default/a@"+when, "claim default/a")
		if got := report.Transfers; len(got) != 1 || got[0].Backup == nil || got[0].Backup.ID != want {
			t.Errorf("%s: transfers %+v, problems %v, want backup %s", when, got, report.Problems, want)
		}
	}
}

func TestDataSourceClonesClaim(t *testing.T) {
	const source = " dataSource: {kind: PersistentVolumeClaim, name: a}"
	r := newRepository(t, "claim default/a")
	apps := []string{"claim default/a", "set default/copy" + source}
	got := r.plan("", apps...).Transfers
	if len(got) != 1 || got[0].Type != object.TaskClone || got[0].Volume != r.volume("default/a") {
		t.Errorf("transfers = %+v, want a clone of default/a", got)
	}
	r.commit("", append(apps, "claim default/b"+source)...)
	copied := r.volume("default/b")
	r.commit("Remove the sources", "claim default/a", "set default/copy", "claim default/b")
	if got := r.volume("default/b"); got != copied {
		t.Errorf("the copy has volume %s, want %s", got, copied)
	}
}

func TestP16StatefulSetCanDropItsDataSource(t *testing.T) {
	r := newRepository(t)
	cluster, wanted, commit := r.input("", []string{"set default/b dataSource: {kind: PersistentVolumeClaim, name: a}"})
	if err := simulate.CommitAndConverge(t.Context(), r.store, cluster, wanted, commit); err != nil {
		t.Fatal(err)
	}
	if r.countVolumes() != 0 {
		t.Fatal("the claim has a volume, although its source has none")
	}
	r.commit("", "set default/b")
}
