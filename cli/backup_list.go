package cli

import (
	"fmt"
	"io"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// ListedBackup is one backup in the output of `backup list` and `backup now`.
type ListedBackup struct {
	Claim string `json:"claim"` // namespace/name
	object.BackupSnapshot
	Current bool `json:"current,omitempty"` // the claim would get this one if its volume were lost now
}

// backupListOptions are the flags of `backup list`.
type backupListOptions struct {
	connection
	output *Output
}

func backupListCommand() *cobra.Command {
	o := &backupListOptions{}
	cmd := &cobra.Command{
		Use:   "list [NAMESPACE/CLAIM|cluster]",
		Short: "List the backups of a claim, or of all claims",
		Long: `List the newest 100 backups of each claim, as the cluster last saw them on the target. "current" marks
the one that the claim would get if its volume were lost now.

The command exits with 1 if a claim is named and has no backup.`,
		Example: `  mainstay backup list
  mainstay backup list shop/data -o json`,
		Args: AtMostOneArg("NAMESPACE/CLAIM or " + clusterBackupArg),
		RunE: o.run,
	}
	o.addFlags(cmd)
	o.output = AddOutput(cmd)
	return cmd
}

func (o *backupListOptions) run(cmd *cobra.Command, args []string) error {
	query := url.Values{}
	if len(args) > 0 {
		namespace, claim, err := parseBackupArg(args[0])
		if err != nil {
			return usageError(cmd, err)
		}
		o.namespace = namespace
		query.Set("fieldSelector", "metadata.name="+claim)
	}
	c, err := o.open()
	if err != nil {
		return err
	}
	backups, _, err := list[*object.Backup](cmd.Context(), c, o.namespace, query)
	if err != nil {
		return err
	}
	listed := listedBackups(backups)
	err = o.output.Write(cmd.OutOrStdout(), listed, func(w io.Writer) error { return printBackups(w, listed) })
	switch {
	case err != nil || len(listed) > 0:
		return err
	case len(args) > 0:
		return Negativef("No backups of %s found: see `mainstay get backups -A`.", args[0])
	}
	_, err = fmt.Fprintln(cmd.ErrOrStderr(), "No backups found.")
	return err
}

func listedBackups(backups []*object.Backup) []ListedBackup {
	listed := []ListedBackup{}
	for _, b := range backups {
		last := b.LastGood()
		for _, s := range b.Status.Snapshots {
			if volumes.HasVanished(&b.Status, s.ID) {
				continue
			}
			isCurrent := last != nil && last.ID == s.ID
			listed = append(listed, ListedBackup{b.Namespace + "/" + b.Name, s, isCurrent})
		}
	}
	return listed
}

func printBackups(w io.Writer, backups []ListedBackup) error {
	if len(backups) == 0 {
		return nil
	}
	rows := [][]cell{plainCells("CLAIM", "ID", "TIME", "AGE", "SIZE", "DUMP", "CONSISTENCY", "NOTE")}
	for _, b := range backups {
		notes := []string{"", oneLine(b.LiveReason), oneLine(b.Warning)}
		if b.Current {
			notes[0] = "current"
		}
		rows = append(rows, plainCells(
			b.Claim,
			oneLine(b.ID),
			b.Time.UTC().Format(time.RFC3339),
			ago(b.Time.Time, time.Now()),
			volumes.FormatBytes(b.Bytes),
			dumpText(b.BackupSnapshot),
			oneLine(orDash(string(b.Consistency))),
			strings.Join(slices.DeleteFunc(notes, func(note string) bool { return note == "" }), "; "),
		))
	}
	return writeGrid(w, "", rows)
}

// dumpText returns the ID of a backup's dump, and its size if that is known.
func dumpText(s object.BackupSnapshot) string {
	if s.DumpBytes == 0 {
		return oneLine(orDash(s.Dump))
	}
	return oneLine(s.Dump) + " (" + volumes.FormatBytes(s.DumpBytes) + ")"
}
