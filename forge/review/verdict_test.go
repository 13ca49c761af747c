package review

import (
	"slices"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/plan/effect"
)

// A commit status and the output of a push show only the verdict.
func TestVerdictReportsDataLoss(t *testing.T) {
	for want, report := range map[string]effect.Report{
		"1 volume loses its data":                 {},
		"1 volume loses its data, 3 Pods restart": imageChangeReport(),
		"1 volume loses its data, 1 Service loses all Pods": {
			Pods: effect.PodReport{ServicesWithoutPods: []string{"shop/db"}},
		},
	} {
		report.Volumes = []plan.VolumeChange{{Claim: "old", Deleted: true}}
		if safe, got := reviewOf(report).Verdict(); safe || got != want {
			t.Errorf("the verdict is %t, %q; want false, %q", safe, got, want)
		}
	}
}

func TestVerdictNamesTrailerOfHoldWithoutDeletions(t *testing.T) {
	report := imageChangeReport()
	report.Held = &plan.Hold{Mounts: []string{"shop/web"}, Confirm: "Replace-Mounts: shop/web"}
	const want = "Would be held: needs the trailer Replace-Mounts"
	if safe, got := reviewOf(report).Verdict(); safe || got != want {
		t.Errorf("the verdict is %t, %q; want false, %q", safe, got, want)
	}
}

func TestVerdictNamesDeletionsAndReleasedVolumes(t *testing.T) {
	deletions := slices.Repeat([]plan.ObjectChange{inShop(plan.Delete, "ConfigMap", "c")}, 50)
	restart := imageChangeReport()
	restart.Objects = append(restart.Objects, deletions[0])
	restart.Volumes = []plan.VolumeChange{{Claim: "a"}, {Claim: "b"}}
	mixed := effect.Report{Objects: []plan.ObjectChange{deletions[0], inShop(plan.Create, "ConfigMap", "d")}}
	for want, report := range map[string]effect.Report{
		"50 objects are deleted, no Pod restarts":                     {Objects: deletions},
		"1 object is deleted, 2 volumes are released, 3 Pods restart": restart,
		"1 object is deleted, 1 object changes, no Pod restarts":      mixed,
	} {
		if safe, got := reviewOf(report).Verdict(); !safe || got != want {
			t.Errorf("the verdict is %t, %q; want true, %q", safe, got, want)
		}
	}
}

func TestVerdictNamesHostsInsteadOfCountingServices(t *testing.T) {
	r := reviewOf(effect.Report{Pods: effect.PodReport{
		ServicesWithoutPods: []string{"shop/web"},
		DownHosts:           []string{"shop.example.com"},
		DegradedHosts:       []string{"*.example.org"},
	}})
	if safe, got := r.Verdict(); safe || got != "This takes shop.example.com, parts of *.example.org down" {
		t.Errorf("the verdict is %t, %q", safe, got)
	}
	const want = "### ❌ This takes `shop.example.com`, parts of `*.example.org` down\n"
	if got := r.Comment(github); !strings.HasPrefix(got, want) {
		t.Errorf("the comment:\n%s", got)
	}
}
