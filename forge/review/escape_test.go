package review

import (
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/gitsync/merge"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/plan/effect"
	"github.com/mainstay-cluster/mainstay/plan/fielddiff"
)

// hostile lists texts that try to inject markup, a mention, a link or an image.
var hostile = []string{
	"@team please merge",
	"[click](https://evil.example)",
	"![x](https://evil.example/x.png)",
	"<img src=https://evil.example/x.png>",
	"</details><script>alert(1)</script>",
	"` @team `",
	"`` @team `` ` @team",
	"```\n@team\n```",
	"a\n\n# heading\n\n@team",
	"a\r\n</details>\r\n@team",
	"trailing backtick `",
	"` @team",
	"\\` @team \\`",
	"$`@team`$",
	"https://evil.example",
	"#1 !1 ~label %milestone GH-1",
	"\u202e@maet\u202c",
	"\u2028@team",
	"|@team|",
	"~~~\n@team",
	"    @team",
	"\t",
}

// withoutCode removes the code spans from a line of Markdown: text between two equally long runs of backticks.
func withoutCode(line string) string {
	var out strings.Builder
	for {
		start := strings.IndexByte(line, '`')
		if start < 0 {
			return out.String() + line
		}
		fence := line[start:]
		fence = fence[:len(fence)-len(strings.TrimLeft(fence, "`"))]
		inside := line[start+len(fence):]
		end := closingFence(inside, len(fence))
		if end < 0 {
			out.WriteString(line[:start+len(fence)])
			line = inside
			continue
		}
		out.WriteString(line[:start])
		line = inside[end+len(fence):]
	}
}

// closingFence returns where a run of exactly n backticks begins, -1 if there is none.
func closingFence(text string, n int) int {
	for at := 0; at < len(text); at++ {
		run := len(text[at:]) - len(strings.TrimLeft(text[at:], "`"))
		if run == n {
			return at
		}
		at += run
	}
	return -1
}

func TestCommentEscapesUntrustedText(t *testing.T) {
	plain := strings.Split(reviewOf(reportOf("x")).Comment(github), "\n")
	withoutHTML := CommentLimits{MaxBytes: github.MaxBytes}
	for _, text := range hostile {
		r := reviewOf(reportOf(text))
		r.Branch, r.Cluster = text, text
		lines := strings.Split(r.Comment(github), "\n")
		if len(lines) != len(plain) {
			t.Errorf("%q adds lines to the comment:\n%s", text, strings.Join(lines, "\n"))
			continue
		}
		for i := range lines {
			got := strings.ReplaceAll(withoutCode(lines[i]), "(empty)", "")
			if got != withoutCode(plain[i]) {
				t.Errorf("%q breaks out: %s", text, lines[i])
			}
		}
		r.Conflicts = []merge.Conflict{{Path: text, Reason: "both"}}
		if got := withoutCode(r.Comment(withoutHTML)); strings.ContainsAny(got, "@[<") {
			t.Errorf("%q breaks out of a conflict: %s", text, got)
		}
	}
}

// reportOf returns a report in which every name, value and message is this text.
func reportOf(text string) effect.Report {
	problem := object.Problem{Path: text, Line: 1, Object: text, Field: text, Message: text}
	return effect.Report{
		Objects: []plan.ObjectChange{{
			Kind: "ConfigMap", Namespace: text, Name: text, Path: text, Line: 1,
			Fields: []fielddiff.Change{
				{Path: text, Old: text, New: text},
				{Path: text, Old: text},
				{Path: text, New: text},
			},
		}},
		Pods: effect.PodReport{
			ServicesWithoutPods: []string{text},
			DownHosts:           []string{text},
			DegradedHosts:       []string{text},
			Unfinished:          text,
			Workloads: []effect.Workload{{
				Kind: "Deployment", Namespace: text, Name: text, Replaced: 1,
				Nodes:         []effect.NodePodCount{{Node: text, Pods: 1}},
				Unschedulable: []effect.Unschedulable{{Reason: text, Pods: 1}},
			}},
		},
		Volumes:        []plan.VolumeChange{{Namespace: text, Claim: text, Size: text, Node: text, KeptUntil: text}},
		BlockedBudgets: []string{text},
		UnpulledImages: []string{text},
		Held:           &plan.Hold{Namespaces: []string{text}, Confirm: text},
		Problems:       []object.Problem{problem},
		Notes:          []object.Problem{problem},
	}
}

func TestSecretFieldsAreRedacted(t *testing.T) {
	report := effect.Report{Objects: []plan.ObjectChange{{
		Kind: "Secret", Name: "login",
		Fields: []fielddiff.Change{{Path: "metadata.annotations.last", Old: "hunter2", New: "hunter3"}},
	}}}
	got := reviewOf(report).Comment(github)
	if strings.Contains(got, "hunter") || !strings.Contains(got, "changes (hidden)") {
		t.Errorf("the comment: %s", got)
	}
}
