package preview

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/mainstay-cluster/mainstay/cli/output"
	"github.com/mainstay-cluster/mainstay/internal/trailer"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/plan/effect"
)

// markDeleted marks the volumes whose data is deleted immediately, because the commit message names their claims.
func markDeleted(volumes []plan.VolumeChange, claims []string) {
	for i := range volumes {
		v := &volumes[i]
		v.Deleted = v.Deleted || v.Provisioned && slices.Contains(claims, v.Namespace+"/"+v.Claim)
	}
}

// printTransfers prints the claims that get another volume, and the commit message lines that would undo restores.
func printTransfers(w io.Writer, r *effect.Report) {
	if len(r.Transfers) == 0 {
		return
	}
	fmt.Fprintf(w, "\n%s\n", output.Cyan.Paint(w, "Volumes"))
	for i := range r.Transfers {
		t := &r.Transfers[i]
		sign := output.Yellow.Paint(w, "~")
		if t.Obstacle != "" {
			sign = output.Red.Paint(w, "!")
		}
		fmt.Fprintf(w, "  %s %s\n", sign, output.OneLine(t.Name()+" "+t.Describe()))
	}
	if lines := r.UndoLines(); len(lines) > 0 {
		fmt.Fprint(w, "\nThe present data is kept. To get it back, add to the message of a later commit:\n\n")
		for _, line := range lines {
			fmt.Fprintln(w, output.OneLine(line))
		}
	}
}

// printVolumes prints the volumes that lose their claim.
func printVolumes(w io.Writer, volumes []plan.VolumeChange) error {
	if len(volumes) == 0 {
		return nil
	}
	heading := "Removed volumes"
	if slices.ContainsFunc(volumes, func(v plan.VolumeChange) bool { return v.ComposeName == "" }) {
		heading = "Volumes that lose their claim"
	}
	fmt.Fprintf(w, "\n%s\n", output.Cyan.Paint(w, heading))
	var rows [][]output.Cell
	for _, v := range volumes {
		claim, colour := output.OneLine(v.Name()), output.Colour("")
		if v.Deleted {
			colour = output.Red
		}
		rows = append(rows, append(output.PlainCells(claim, v.SizeText(), volumeLocation(v)),
			colour.Cell(retentionText(v))))
	}
	return output.WriteGrid(w, "  ", rows)
}

// printDeletionLines prints the commit message lines that would delete the data of removed volumes immediately.
func printDeletionLines(w io.Writer, volumes []plan.VolumeChange, scope trailer.Scope) {
	var lines []string
	for _, v := range volumes {
		if v.Provisioned && !v.Deleted {
			lines = append(lines, output.OneLine(scope.Line(plan.DeleteVolume, v.Name())))
		}
	}
	if len(lines) > 0 {
		const text = "\nReverting the commit restores this data. To delete it immediately, add to the commit message:"
		fmt.Fprintf(w, "%s\n\n%s\n", text, strings.Join(lines, "\n"))
	}
}

// printPendingDeletions prints what becomes of the deletions that were decided before the commit.
func printPendingDeletions(w io.Writer, r *effect.Report) {
	printWarnings(w, "Pending deletions of earlier commits", output.Red, r.PendingDeletions)
	if len(r.KeptClaims) > 0 {
		fmt.Fprintf(w, "\nThe commit cancels the deletion of %s.\n", output.OneLine(strings.Join(r.KeptClaims, ", ")))
	}
}

// printRenames prints the commit message lines that would give new claims the data of old ones.
func printRenames(w io.Writer, lines []string, noun string) {
	if len(lines) > 0 {
		const text = "\nIf this is a rename, the new %ss need the old data. Add to the commit message:\n\n%s\n"
		fmt.Fprintf(w, text, noun, strings.Join(lines, "\n"))
	}
}

func volumeLocation(v plan.VolumeChange) string {
	if v.Node == "" {
		return "shared"
	}
	return "on " + v.Node
}

// retentionText says what happens to a volume's data.
func retentionText(v plan.VolumeChange) string {
	until, err := time.Parse(time.RFC3339, v.KeptUntil)
	switch {
	case v.Deleted && v.UsedBy != "":
		return "deleted once Pod " + v.UsedBy + " has stopped"
	case v.Deleted:
		return "deleted immediately"
	case err != nil:
		return "data kept"
	}
	return "data kept until " + until.UTC().Format(time.DateOnly)
}
