package trailer

import (
	"slices"
	"testing"
)

const line = "Delete-Volume: shop/data"

func checkMention(t *testing.T, name, message string, want Mention) {
	t.Helper()
	got := Mentions([]string{"Delete-Volume"}, message)
	if !slices.Equal(got, []Mention{want}) {
		t.Errorf("%s: mentions = %#v, want %#v", name, got, want)
	}
}

func TestTrailersAtTheEndCount(t *testing.T) {
	const start = "Remove the shop\n\nNobody needs it.\n\n" + line
	for name, message := range map[string]string{
		"last paragraph":   start + "\n",
		"whole message":    line,
		"other case":       "Tidy up\n\ndelete-volume:shop/data",
		"from a browser":   "Tidy up\r\n \r\n" + line + " \r\n\r\n",
		"also quoted":      "Tidy up with `" + line + "`\n\n" + line,
		"several -m":       start + "\n\nDelete-Objects: 34\n\nRename-Volume: a/b c/d\n\nRefs: #1, #2",
		"other trailers":   start + "\nReason: it is not\n  needed\nSigned-off-by: Ada <a@example.com>",
		"cherry-pick":      start + "\n(cherry picked from commit 3f2a9c1d)",
		"conflicts":        start + "\n\n# Conflicts:\n#\tdb.yaml\n",
		"GitHub":           start + "\n\n---------\n\nCo-authored-by: Ada <a@example.com>",
		"GitLab":           start + "\n\nCloses #1, #2, and ops/web#3\n\nSee merge request ops/deploy!7",
		"below GitLab's":   "Merge branch 'a' into 'main'\n\nSee merge request ops/deploy!7\n" + line,
		"Gitea":            start + "\n\nReviewed-on: https://example.com/pulls/7\nReviewed-by: Ada <a@example.com>",
		"Bitbucket Cloud":  start + "\n\n\nApproved-by: Ada Lovelace",
		"Bitbucket merge":  start + "\n\nMerge in OPS/deploy from a to main\n\n* commit '3f2a9c1d':\n  Tidy up\n  Fix",
		"Bitbucket squash": start + "\n\nSquashed commit of the following:\n\ncommit 3f2a\nAuthor: A B\n\n    Fix\n",
		"below a squash":   "Squashed commit of the following:\n\ncommit 3f2a\nDate:   Mon\n\n    Fix\n\n" + line,
		"Azure DevOps":     start + "\n\nRelated work items: #4, #5",
	} {
		checkMention(t, name, message, Mention{Key: "Delete-Volume", Value: "shop/data", IsTrailer: true})
	}
}

func TestP13QuotedLinesAreNoTrailers(t *testing.T) {
	for name, body := range map[string]string{
		"code block":       "The plan says:\n\n```\n" + line + "\n```",
		"pasted plan":      "```\nTo delete it, add:\n\n" + line + "\n\n```\n\nCo-authored-by: Ada <a@example.com>",
		"comment":          "<!--\n\n" + line + "\n\n-->",
		"before text":      line + "\n\nWe will add that next week.\n\nSee merge request ops/deploy!7",
		"before a warning": line + "\n\nWarning: do not use that yet",
		"in a paragraph":   "Next week we will add\n" + line,
		"below a label":    "Later:\n" + line,
		"in a sentence":    "Do not add `" + line + "` yet.",
		"indented":         "    " + line,
		"continuation":     "Next-Step: add\n  " + line,
		"block quote":      "> " + line,
		"earlier commit":   "* Remove it\n\n" + line + "\n\n* Keep the data after all",
		"squashed commit":  "Squashed commit of the following:\n\ncommit 3f2a\n\n    Fix\n\n    " + line,
	} {
		checkMention(t, name, "Remove the shop (#7)\n\n"+body, Mention{Key: "Delete-Volume", Value: "shop/data"})
	}
}

func FuzzMessage(f *testing.F) {
	f.Add("Remove the shop\n\n" + line + " (cluster a@main:b)\nSigned-off-by: Ada\n")
	f.Fuzz(func(t *testing.T, message string) {
		Mentions([]string{"Delete-Volume"}, message)
		for _, value := range Values("Delete-Volume", message) {
			if _, scope := CutScope(value); scope != (Scope{}) && scope.Matches(Scope{}) {
				t.Errorf("%q has a scope, but is for any cluster", value)
			}
		}
	})
}
