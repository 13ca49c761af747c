package review

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/go-git/go-git/v5/plumbing"

	"github.com/mainstay-cluster/mainstay/forge/previews"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// patternsOf returns the refs to review. The link to a preview is in the plan's comment, so previews imply plans.
func patternsOf(cluster *object.Cluster) []string {
	if len(cluster.Spec.PullRequests) == 0 && len(cluster.Spec.Previews) > 0 {
		return []string{"refs/pull/*/head", "refs/merge-requests/*/head", "refs/pull-requests/*/from"}
	}
	return cluster.Spec.PullRequests
}

// previewsOf returns the previews of a pull request's commit.
func previewsOf(cluster *object.Cluster, submodule string, number int, commit plumbing.Hash) (all []object.Preview) {
	for _, p := range cluster.Status.Previews {
		if p.Submodule == submodule && p.Pull == number && p.Head == commit.String() {
			all = append(all, p)
		}
	}
	return all
}

// previewDigest changes with what the comment says about some previews.
func previewDigest(all []object.Preview) (digest string) {
	for _, p := range all {
		digest += fmt.Sprintf(" %.4x", sha256.Sum256([]byte(strings.Join(previewLines(&p, nil), "\n"))))
	}
	return digest
}

// describePreview returns the comment's lines about the previews of a task.
func (r *reviewer) describePreview(t task) (lines []string) {
	view := r.store.View()
	if t.isFromFork() && len(tables.Cluster(view).Spec.Previews) > 0 {
		return []string{"", "**No preview:** the cluster never runs the code of a fork."}
	}
	for _, p := range t.previews {
		if len(t.previews) > 1 {
			lines = append(lines, "", "Project "+codeSpan(object.PreviewedProject(p.Namespace))+":")
		}
		lines = append(lines, previewLines(&p, previews.LogOf(view, &p))...)
	}
	return lines
}

var previewTitles = map[object.PreviewPhase]string{
	object.PreviewWaiting:  "⏳ The preview is waiting",
	object.PreviewRefused:  "❌ This commit gets no preview",
	object.PreviewStarting: "⏳ The preview is starting",
	object.PreviewRunning:  "🔗 The preview is running",
	object.PreviewFailed:   "❌ The preview has failed",
	object.PreviewExpired:  "The preview has been removed",
	object.PreviewRemoving: "The preview is being removed",
}

// previewSection matches the first lines of previewLines: the title, and its list.
var previewSection = regexp.MustCompile(`(?m)^\*\*(?:` + strings.Join(slices.Sorted(maps.Values(previewTitles)), "|") +
	`)\*\*.*(?:\n- .*)*`)

// WithoutPreview returns the comment for a pull request that has been closed. The plan stays as a record.
func WithoutPreview(comment string) string {
	title := "**" + previewTitles[object.PreviewExpired] + "**, because this pull request is closed."
	return previewSection.ReplaceAllLiteralString(comment, title)
}

func previewLines(p *object.Preview, log []string) []string {
	title := "**" + previewTitles[p.Phase] + "**"
	switch {
	case p.Phase != object.PreviewRunning:
	case p.Deployed.URL == "":
		title += ", but has no address: give a service an `x-mainstay.host`"
	default:
		// Nothing in the address comes from the pull request.
		title += fmt.Sprintf(" at [%s](%[1]s), until this pull request is closed.", p.Deployed.URL)
	}
	lines := []string{"", title}
	for line := range strings.Lines(p.Message) {
		lines = append(lines, "- "+messageSpan(strings.TrimSpace(line)))
	}
	if p.Phase == object.PreviewRefused && p.Deployed != nil {
		line := "- the preview stays at commit " + codeSpan(object.ShortHash(p.Deployed.Commit))
		if p.Deployed.URL == "" {
			line += ", without an address"
		}
		lines = append(lines, line)
	}
	for i := range log {
		text := strings.TrimLeft(log[i], " ")
		log[i] = strings.TrimSuffix(log[i], text) + display.OneLine(text)
	}
	if len(log) > 0 {
		lines = append(lines, "", codeBlock("", "text", log))
	}
	return lines
}
