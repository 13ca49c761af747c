package drill

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// State says whether something has come back.
type State int

// The values of State.
const (
	Waiting State = iota // it may still come back; at the end of a drill, it is missing
	Back
	Missing
	Skipped // it is not meant to come back in a drill
)

// Item is the result for the commit, a built image, a claim or a workload.
type Item struct {
	Name    string
	State   State
	Text    string
	Details []string
	Backup  *object.BackupSnapshot // the backup that a claim was restored from

	deadline   time.Duration // how long a workload may make no progress
	hasSubject bool          // Text names what it is about
}

func (i Item) with(s State, text string) Item {
	i.State, i.Text = s, display.OneLine(text)
	return i
}

// withCause is like with for the cause of a finding, which names its subject.
func (i Item) withCause(s State, cause string) Item {
	i.hasSubject = true
	return i.with(s, cause)
}

// sentence returns Text with its subject.
func (i Item) sentence() string {
	if i.hasSubject {
		return i.Text
	}
	return i.Name + ": " + i.Text
}

// Report is the result of a drill.
type Report struct {
	Commit      Item
	Images      []Item
	Claims      []Item
	Workloads   []Item
	Differences []string // what a real recovery would do differently
	Took        time.Duration
	Interrupted bool
}

func (r *Report) items() []Item {
	return slices.Concat([]Item{r.Commit}, r.Images, r.Claims, r.Workloads)
}

func (r *Report) in(states ...State) []Item {
	return slices.DeleteFunc(r.items(), func(i Item) bool { return !slices.Contains(states, i.State) })
}

// Passed reports whether everything has come back.
func (r *Report) Passed() bool { return !r.Interrupted && len(r.in(Waiting, Missing)) == 0 }

// Print writes the report for people.
func (r *Report) Print(w io.Writer) {
	printSection(w, "Recovered", recoveredLines(r.in(Back)))
	printSection(w, "Not tested", sentences(r.in(Skipped)))
	printSection(w, "Limits of this drill", r.Differences)
	printSection(w, "Missing", sentences(r.in(Waiting, Missing)))
	verdict := "failed after"
	if r.Passed() {
		verdict = "passed in"
	} else if r.Interrupted {
		verdict = "was interrupted after"
	}
	fmt.Fprintf(w, "The drill %s %s. Claims recovered: %s. Workloads recovered: %s.\n",
		verdict, r.Took, recoveredShare(r.Claims), recoveredShare(r.Workloads))
}

func printSection(w io.Writer, heading string, lines []string) {
	if len(lines) > 0 {
		table := tabwriter.NewWriter(w, 0, 0, 3, ' ', 0)
		fmt.Fprintf(table, "%s:\n  %s\n\n", heading, strings.Join(lines, "\n  "))
		table.Flush()
	}
}

func recoveredLines(items []Item) (lines []string) {
	for _, item := range items {
		text := item.Text
		if item.Backup != nil {
			text = describeBackup(item.Backup)
		}
		lines = append(lines, item.Name+"\t"+text)
	}
	return lines
}

func describeBackup(b *object.BackupSnapshot) string {
	age := duration.HumanDuration(time.Since(b.DataTime().Time)) + " old"
	if b.Time.After(time.Now()) {
		age = "dated in the future"
	}
	return fmt.Sprintf("data is %s: backup %s of %s, %s, %s%s", age, b.ID, b.Time.UTC().Format(time.RFC3339),
		volumes.FormatBytes(b.Bytes), b.Consistency, object.WALSuffix(b.WALUntil))
}

func sentences(items []Item) (lines []string) {
	for _, item := range items {
		lines = append(lines, item.sentence())
		for _, detail := range item.Details {
			lines = append(lines, "  "+display.OneLine(detail))
		}
	}
	return lines
}

func recoveredShare(items []Item) string {
	counts := map[State]int{}
	for _, item := range items {
		counts[item.State]++
	}
	return fmt.Sprintf("%d of %d", counts[Back], len(items)-counts[Skipped])
}
