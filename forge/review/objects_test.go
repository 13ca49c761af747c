package review

import (
	"fmt"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/plan/effect"
	"github.com/mainstay-cluster/mainstay/plan/fielddiff"
)

func TestLongValuesAreShownWhereTheyDiffer(t *testing.T) {
	lines := strings.Repeat(`größe 1;\n`, 50)
	got := fieldText(fielddiff.Change{Old: lines + "listen 80;" + lines, New: lines + "listen 8080;" + lines})
	if !strings.HasPrefix(got, "`…") || !strings.Contains(got, "listen 80;") || !strings.Contains(got, "listen 8080;") {
		t.Errorf("the change reads %s", got)
	}
}

func TestDiffCannotEscapeCodeBlock(t *testing.T) {
	field := fielddiff.Change{Path: "data.a", Old: "\"```\\nold\"", New: "\"```\\n@team\""}
	report := effect.Report{Objects: []plan.ObjectChange{{Kind: "ConfigMap", Fields: []fielddiff.Change{field}}}}
	const want = "  - `data.a`:\n    ````diff\n    @@ line 1\n      ```\n    - old\n    + @team\n    ````\n"
	if got := reviewOf(report).Comment(github); !strings.Contains(got, want) {
		t.Errorf("the comment:\n%s", got)
	}
}

func TestTruncationNeverCutsTheOnlyChange(t *testing.T) {
	var report effect.Report
	for i := range 3000 {
		name := fmt.Sprintf("app-%d", i)
		report.Objects = append(report.Objects, inShop(plan.Create, "Role", name), inShop(plan.Delete, "Job", name))
		report.Pods.Workloads = append(report.Pods.Workloads, effect.Workload{Kind: "Pod", Name: name, Created: 1})
	}
	report.Objects = append(report.Objects, imageChangeReport().Objects...)
	for _, limits := range []CommentLimits{github, {MaxBytes: 32767}} {
		got := reviewOf(report).Comment(limits)
		if len(got) > limits.MaxBytes || !strings.Contains(got, "truncated") || !strings.Contains(got, "web:1.5.0") {
			t.Errorf("%+v: the comment has %d bytes, and lacks the change or the notice", limits, len(got))
		}
	}
}

func TestOnlyLargeChangesAreCollapsed(t *testing.T) {
	report := imageChangeReport()
	report.Objects = append(report.Objects, inShop(plan.Create, "Service", "s"))
	if got := reviewOf(report).Comment(github); strings.Contains(got, detailsOpen) {
		t.Errorf("a small change:\n%s", got)
	}
	for i := range 20 {
		report.Objects = append(report.Objects, report.Objects[0], inShop(plan.Create, "ConfigMap", fmt.Sprint(i)))
	}
	got := reviewOf(report).Comment(github)
	for _, title := range []string{"21 changed objects", "ConfigMap (20)", "Service (1)"} {
		if !strings.Contains(got, detailsOpen+title) {
			t.Errorf("%q is not collapsed:\n%s", title, got)
		}
	}
}
