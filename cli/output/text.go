package output

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/mainstay-cluster/mainstay/internal/display"
)

// OneLine returns untrusted text, such as from a repository or a container, as one line without control characters, so
// that it is safe to print to a terminal.
func OneLine(text string) string { return display.OneLine(text) }

// Quoted puts a commit's subject in quotation marks. It does not escape inner quotation marks, which are common: Git
// itself writes Revert "…".
func Quoted(subject string) string { return `"` + OneLine(subject) + `"` }

// AuthorName returns the name from "name <address>".
func AuthorName(author string) string {
	name, _, _ := strings.Cut(author, " <")
	return OneLine(name)
}

// Ago formats t relative to now. t may be in the future, such as the deletion timestamp of a terminating Pod.
func Ago(t, now time.Time) string {
	switch {
	case t.IsZero():
		return "at an unknown time"
	case t.After(now):
		return "in " + duration.HumanDuration(t.Sub(now))
	}
	return duration.HumanDuration(now.Sub(t)) + " ago"
}

func AgeText(t *metav1.Time, now time.Time) string {
	if t == nil {
		return "-"
	}
	return duration.HumanDuration(now.Sub(t.Time))
}

// CountText returns "3 new", or "" if n is 0.
func CountText(n int, what string) string {
	if n == 0 {
		return ""
	}
	return fmt.Sprintf("%d %s", n, what)
}

// JoinCounts joins parts with commas. It skips empty strings.
func JoinCounts(parts ...string) string {
	return strings.Join(slices.DeleteFunc(parts, func(part string) bool { return part == "" }), ", ")
}

func OrDash(text string) string { return cmp.Or(text, "-") }

// Decimal formats v to one decimal place, and drops a trailing ".0".
func Decimal(v float64) string { return strings.TrimSuffix(fmt.Sprintf("%.1f", v), ".0") }

// ShellQuote quotes text, if needed, so that a shell treats it as one word.
func ShellQuote(text string) string {
	if !strings.ContainsAny(text, " \t'\"$&;()<>|*?[]#~`\\!") {
		return text
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}

// ShellWord quotes a name from the repository for a command that the user may copy.
func ShellWord(text string) string { return ShellQuote(OneLine(text)) }

// Location returns path:line.
func Location(path string, line int) string { return fmt.Sprintf("%s:%d", OneLine(path), line) }
