package cli

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/spf13/cobra"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/gitsync/load"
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

// runFor prints the commits that changed one object.
func (o *historyOptions) runFor(cmd *cobra.Command, name string) error {
	t, err := withCustomKinds(parseSlash, name, o.declaredKinds(cmd.Context(), o.at))
	if err != nil {
		return err
	}
	read, start, err := o.openCommits(cmd.Context(), o.at)
	if err != nil {
		return err
	}
	ref := read.refTo(t)
	w := objectWalk{
		read:    read,
		ref:     ref,
		limit:   o.limit,
		layouts: load.NewLayouts(read.repo.Storer),
		seen:    map[plumbing.Hash]bool{},
	}
	if err := w.run(cmd.Context(), start); err != nil {
		return err
	}
	if len(w.changes) == 0 && !w.cut {
		return o.undeclared(cmd.Context(), ref, short(start.Hash.String()))
	}
	if w.cut {
		fmt.Fprintln(cmd.ErrOrStderr(), "Note: the repository here lacks older commits: run `git fetch --unshallow`")
	}
	return o.output.Write(cmd.OutOrStdout(), w.changes, func(out io.Writer) error {
		return printObjectHistory(out, w.changes, time.Now())
	})
}

func printObjectHistory(w io.Writer, changes []ObjectCommit, now time.Time) error {
	rows := [][]cell{plain("COMMIT", "AGE", "AUTHOR", "CHANGE")}
	for _, c := range changes {
		row := plain(short(c.Commit), since(&c.Time, now), authorName(c.Author), changeText(c.ObjectDifference))
		row[3].colour = markOf(c.Action).colour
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
	var parts []string
	for _, f := range d.Fields {
		parts = append(parts, oneLine(f.FieldChange.Path)+" "+fieldText(f.FieldChange))
	}
	return strings.Join(parts, "; ")
}
