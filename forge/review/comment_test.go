package review

import (
	"flag"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/mainstay-cluster/mainstay/gitsync/merge"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/plan/effect"
	"github.com/mainstay-cluster/mainstay/plan/fielddiff"
)

var update = flag.Bool("update", false, "write the comments in testdata")

var github = CommentLimits{MaxBytes: 65536, SupportsDetails: true}

// reviewOf returns a review with a report.
func reviewOf(report effect.Report) *Review {
	return &Review{
		Cluster: "home",
		Branch:  "main",
		Base:    "89abcdef0123456789abcdef0123456789abcdef",
		Head:    "0123456789abcdef0123456789abcdef01234567",
		Report:  report,
	}
}

// imageChangeReport returns the report of a typical pull request, which changes an image.
func imageChangeReport() effect.Report {
	return effect.Report{
		Counts: plan.Counts{Changed: 1, Untouched: 41},
		Objects: []plan.ObjectChange{{
			Action: plan.Update, Kind: "Deployment", Namespace: "default", Name: "web", Path: "apps/web.yaml", Line: 1,
			Fields: []fielddiff.Change{{
				Path: "spec.template.spec.containers[name=web].image",
				Old:  `"example.com/web:1.4.0"`,
				New:  `"example.com/web:1.5.0"`,
			}},
		}},
		Pods: effect.PodReport{Kept: 37, Replaced: 3, Workloads: []effect.Workload{{
			Kind: "Deployment", Namespace: "default", Name: "web", Replaced: 3,
			Nodes: []effect.NodePodCount{{Node: "n1", Pods: 2}, {Node: "n2", Pods: 1}},
		}}},
	}
}

// inShop returns a change of an object in the namespace shop.
func inShop(action plan.Action, kind, name string, fields ...fielddiff.Change) plan.ObjectChange {
	return plan.ObjectChange{
		Action:    action,
		Kind:      kind,
		Namespace: "shop",
		Name:      name,
		Path:      name + ".yaml",
		Line:      1,
		Fields:    fields,
	}
}

// fullReport returns a report in which every section is filled.
func fullReport() effect.Report {
	r := imageChangeReport()
	r.Counts = plan.Counts{Changed: 2, Created: 1, Deleted: 3, Untouched: 38}
	r.Objects = append(r.Objects,
		inShop(plan.Create, "Deployment", "search"),
		inShop(plan.Delete, "StatefulSet", "db"),
		inShop(plan.Update, "Secret", "login", fielddiff.Change{
			Path: "data.password",
			Old:  fielddiff.Redacted,
			New:  fielddiff.Redacted,
		}),
	)
	const reason = "0/3 nodes are available: 3 Insufficient memory"
	r.Pods.Workloads = append(r.Pods.Workloads,
		effect.Workload{Kind: "Deployment", Namespace: "shop", Name: "search", Created: 2,
			Nodes:         []effect.NodePodCount{{Node: "n3", Pods: 1}},
			Unschedulable: []effect.Unschedulable{{Reason: reason, Pods: 1}}},
		effect.Workload{Kind: "StatefulSet", Namespace: "shop", Name: "db", Deleted: 3},
	)
	r.Pods.Created, r.Pods.Deleted, r.Pods.Unschedulable = 2, 3, 1
	r.Pods.ServicesWithoutPods = []string{"shop/db"}
	r.Volumes = []plan.VolumeChange{
		{Namespace: "shop", Claim: "data-db-0", Size: "10Gi", Node: "n1", KeptUntil: "2027-01-22T10:00:00Z"},
		{Namespace: "shop", Claim: "data-db-1", Size: "10Gi", Node: "n2", Deleted: true},
	}
	r.BlockedBudgets = []string{"default/web"}
	r.UnpulledImages = []string{"example.com/search:0.1", "example.com/web:1.5.0"}
	const note = "is skipped because its name does not end in .yaml"
	r.Notes = []object.Problem{{Path: "apps/old.yaml.bak", Message: note}}
	return r
}

func TestCommentsMatchGoldenFiles(t *testing.T) {
	conflict := reviewOf(effect.Report{})
	conflict.Conflicts = []merge.Conflict{{Path: "apps/web.yaml", Reason: "both sides change the same lines"}}
	refused := reviewOf(effect.Report{})
	refused.SkipReason = "it changes more than 4 MiB of files"
	held := imageChangeReport()
	held.Held = &plan.Hold{
		Deleted:    34,
		Declared:   50,
		Namespaces: []string{"shop"},
		Confirm:    "Delete-Objects: 34",
	}
	for name, r := range map[string]*Review{
		"held":       reviewOf(held),
		"image":      reviewOf(imageChangeReport()),
		"everything": reviewOf(fullReport()),
		"nothing":    reviewOf(effect.Report{Counts: plan.Counts{Untouched: 42}}),
		"conflict":   conflict,
		"refused":    refused,
		"rejected": reviewOf(effect.Report{Problems: []object.Problem{{
			Path: "apps/web.yaml", Line: 12, Column: 3, Object: "Deployment default/web", Field: "spec.replica",
			Message: `unknown field; did you mean "replicas"?`,
		}}}),
	} {
		t.Run(name, func(t *testing.T) {
			got, file := r.Comment(github), filepath.Join("testdata", name+".md")
			if *update {
				if err := os.WriteFile(file, []byte(got), 0o644); err != nil {
					t.Fatal(err)
				}
			}
			want, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(string(want), got); diff != "" {
				t.Errorf("(-want +got):\n%s", diff)
			}
		})
	}
}

func TestCommentIsTruncatedAtLimit(t *testing.T) {
	report := imageChangeReport()
	for range 5000 {
		report.Objects = append(report.Objects, report.Objects[0])
	}
	r := reviewOf(report)
	for _, maxBytes := range []int{2000, 32768, 65536} {
		got := r.Comment(CommentLimits{MaxBytes: maxBytes, SupportsDetails: true})
		if len(got) > maxBytes || len(got) < maxBytes-500 {
			t.Errorf("the comment has %d bytes, and %d fit", len(got), maxBytes)
		}
		if strings.Count(got, detailsOpen) != strings.Count(got, detailsClose) {
			t.Error("a <details> element is not closed")
		}
		for _, want := range []string{"3 Pods restart", "`mainstay plan 0123456789ab`", "Cluster `home`"} {
			if !strings.Contains(got, want) {
				t.Errorf("it lacks %s", want)
			}
		}
	}
}

func TestCommentOmitsHTMLIfUnsupported(t *testing.T) {
	if got := reviewOf(fullReport()).Comment(CommentLimits{MaxBytes: 30000}); strings.Contains(got, "<") {
		t.Errorf("the comment: %s", got)
	}
}

func TestVerdictFailsOnlyHarmfulPlans(t *testing.T) {
	green := []string{
		"3 Pods restart",
		"1 object changes, no Pod restarts",
		"3 Pods restart, 1 starts, 2 stop",
		"Changes nothing",
	}
	for want, change := range map[string]func(*Review){
		"3 Pods restart":            func(*Review) {},
		"1 new Pod fits on no node": func(r *Review) { r.Report.Pods.Unschedulable = 1 },
		"2 Services lose all Pods": func(r *Review) {
			r.Report.Pods.ServicesWithoutPods = []string{"a/b", "a/c"}
		},
		"Would be rejected: 1 problem":        func(r *Review) { r.Report.Problems = make([]object.Problem, 1) },
		"Conflicts with the branch in 1 file": func(r *Review) { r.Conflicts = make([]merge.Conflict, 1) },
		"Not planned: it is too large":        func(r *Review) { r.SkipReason = "it is too large" },
		"a rollout would never complete":      func(r *Review) { r.Report.Pods.Unfinished = "no" },
		"1 object changes, no Pod restarts":   func(r *Review) { r.Report.Pods = effect.PodReport{} },
		"3 Pods restart, 1 starts, 2 stop":    func(r *Review) { r.Report.Pods.Created, r.Report.Pods.Deleted = 1, 2 },
		"Changes nothing":                     func(r *Review) { r.Report = effect.Report{} },
	} {
		r := reviewOf(imageChangeReport())
		change(r)
		safe, reason := r.Verdict()
		wantGood := slices.Contains(green, want)
		if reason != want || safe != wantGood {
			t.Errorf("got %t, %q, want %t, %q", safe, reason, wantGood, want)
		}
	}
}

func TestCommentNamesTransfers(t *testing.T) {
	r := imageChangeReport()
	r.Transfers = []effect.Transfer{
		{Type: object.TaskMove, Namespace: "shop", Claim: "a", FromNode: "n1", ToNode: "n2", Capacity: "2Gi"},
		{Type: object.TaskRestore, Namespace: "shop", Claim: "b", Undo: "Restore-Volume: shop/b@pvc-1"},
	}
	got := reviewOf(r).Comment(github)
	for _, want := range []string{
		"✅ 3 Pods restart, 1 volume moves, 1 claim gets other data",
		"- `shop/a` `moves from node n1 to node n2 (up to 2Gi)`",
		"- `Restore-Volume: shop/b@pvc-1`",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("the comment lacks %q:\n%s", want, got)
		}
	}
	r.Transfers[1].Obstacle = "node n1 lacks restic"
	if safe, reason := reviewOf(r).Verdict(); safe {
		t.Errorf("a restore that cannot complete is safe: %s", reason)
	}
}

func TestCommentNamesPreemptedAndGatedPods(t *testing.T) {
	r := imageChangeReport()
	by := effect.Preemptor{Kind: "Deployment", Namespace: "shop", Name: "web"}
	r.Pods.Preempted = []effect.Preemption{{Namespace: "ci", Pod: "build-1", Node: "n2", By: by}}
	r.Pods.Workloads[0].Gated = 2
	got := reviewOf(r).Comment(CommentLimits{MaxBytes: 10_000})
	for _, want := range []string{
		"1 gets preempted",
		"- `Deployment shop/web` would preempt Pod `ci/build-1` on node `n2`",
		"held by scheduling gates (2)",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("the comment lacks %q:\n%s", want, got)
		}
	}
}
