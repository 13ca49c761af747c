package cli

import (
	"cmp"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/spf13/cobra"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/plan"
)

// ObjectCommit is a commit that changed an object. Its JSON is stable.
type ObjectCommit struct {
	Commit  string      `json:"commit"`
	Author  string      `json:"author"`
	Time    metav1.Time `json:"time"`
	Subject string      `json:"subject"`
	ObjectDifference
}

// runForObject prints the commits that changed one object.
func (o *historyOptions) runForObject(cmd *cobra.Command, name string) error {
	reader, start, ref, err := o.openObject(cmd.Context(), name, o.at)
	if err != nil {
		return err
	}
	w := objectWalk{
		reader:  reader,
		ref:     ref,
		limit:   o.limit,
		layouts: load.NewLayouts(reader.repo.Storer),
		seen:    map[plumbing.Hash]bool{},
	}
	if err := w.run(cmd.Context(), start); err != nil {
		return err
	}
	if len(w.changes) == 0 && !w.truncated {
		return o.undeclaredError(cmd.Context(), ref, shortCommit(start.Hash.String()))
	}
	if w.truncated {
		fmt.Fprintln(cmd.ErrOrStderr(),
			"Note: older commits are missing from the local repository: run `git fetch --unshallow`")
	}
	return o.output.Write(cmd.OutOrStdout(), w.changes, func(out io.Writer) error {
		return printObjectHistory(out, w.changes, time.Now())
	})
}

func printObjectHistory(w io.Writer, changes []ObjectCommit, now time.Time) error {
	rows := [][]cell{plainCells("COMMIT", "AGE", "AUTHOR", "CHANGE")}
	for _, c := range changes {
		row := plainCells(shortCommit(c.Commit), ageText(&c.Time, now), authorName(c.Author),
			changeText(c.ObjectDifference))
		row[3].colour = styleOf(c.Action).colour
		rows = append(rows, row)
	}
	return writeList(w, "", rows)
}

// changeText describes a change of an object in one line.
func changeText(d ObjectDifference) string {
	switch d.Action {
	case plan.Create:
		return fmt.Sprintf("created in %s:%d", oneLine(d.Path), d.Line)
	case plan.Delete:
		return fmt.Sprintf("deleted from %s:%d", oneLine(d.Path), d.Line)
	}
	fields := d.change().Fields
	if d.Compose != nil {
		fields = d.Compose.Fields
	}
	var parts []string
	for _, f := range fields {
		parts = append(parts, oneLine(f.Path)+" "+fieldText(f))
	}
	return cmp.Or(strings.Join(parts, "; "), "changes with other keys of the project")
}
