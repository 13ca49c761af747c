package backup

import (
	"context"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/cli/client"
	"github.com/mainstay-cluster/mainstay/cli/command"
	"github.com/mainstay-cluster/mainstay/cli/output"
	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// ListedBackup is one backup in the output of `backup list` and `backup now`.
type ListedBackup struct {
	Claim  string `json:"claim"` // namespace/name
	Volume string `json:"-"`     // its name in a Compose project, or ""
	object.BackupSnapshot
	Current bool `json:"current,omitempty"` // the claim would get this one if its volume were lost now
	// BeforeCommit is the abbreviated commit whose update has waited for this backup, if any.
	BeforeCommit string `json:"beforeCommit,omitempty"`
}

// backupListOptions are the flags of `backup list`.
type backupListOptions struct {
	client.Connection
	output *output.Flag
}

func backupListCommand() *cobra.Command {
	o := &backupListOptions{}
	cmd := &cobra.Command{
		Use:   "list [[PROJECT/]VOLUME|cluster]",
		Short: "List the backups of a volume, or of all volumes",
		Long: `List the newest 100 backups of each volume, as the cluster last saw them on the target. "current" marks
the one that the volume would get if it were lost now. Before a migration, a PostgreSQL database needs no
backup: the list then has a position in its log, whose ID is a time.

The command exits with 1 if a volume is named and has no backup.`,
		Example: `  mainstay backup list
  mainstay backup list shop/data -o json`,
		Args: command.AtMostOneArg("a volume or " + clusterBackupArg),
		RunE: o.run,
	}
	o.AddFlags(cmd)
	const usage = "`NAMESPACE` to show if you cannot list all namespaces (default: the kubeconfig's)"
	cmd.Flags().StringVarP(&o.Namespace, "namespace", "n", "", usage)
	o.output = output.AddFlag(cmd)
	return cmd
}

func (o *backupListOptions) run(cmd *cobra.Command, args []string) error {
	c, err := o.Open()
	if err != nil {
		return err
	}
	var backups []*object.Backup
	if len(args) > 0 {
		backups, err = backupsOf(cmd.Context(), c, args[0])
	} else {
		backups, err = readableBackups(cmd, c)
	}
	if client.IsForbidden(err) && len(args) > 0 {
		return command.Explain(err, "you lack permission to list the backups of %s: ask for a binding in Git", args[0])
	}
	if err != nil {
		return err
	}
	listed := listedBackups(backups)
	nameVolumes(cmd.Context(), c, listed)
	err = o.output.Write(cmd.OutOrStdout(), listed, func(w io.Writer) error {
		defer printWAL(w, backups, listed)
		return printBackups(w, listed)
	})
	switch {
	case err != nil || len(listed) > 0:
		return err
	case len(args) > 0:
		const format = "No backups of %s found: see `mainstay get backups -A`. If the volume was removed, the target " +
			"may still have some: `mainstay backup --help` shows how to read them with restic."
		return command.Negativef(format, args[0])
	}
	_, err = fmt.Fprintln(cmd.ErrOrStderr(), "No backups found.")
	return err
}

// backupsOf returns the Backup of the volume that arg names, if it has one.
func backupsOf(ctx context.Context, c *client.Client, arg string) ([]*object.Backup, error) {
	namespace, claim, err := findClaim(ctx, c, arg)
	if err != nil {
		return nil, err
	}
	query := url.Values{"fieldSelector": {"metadata.name=" + claim}}
	backups, _, err := client.List[*object.Backup](ctx, c, namespace, query)
	return backups, err
}

// readableBackups returns all Backups. If the user may not list them, it returns those of the client's namespace.
func readableBackups(cmd *cobra.Command, c *client.Client) ([]*object.Backup, error) {
	backups, _, err := client.List[*object.Backup](client.WithOptionalReads(cmd.Context()), c, "", nil)
	if !client.IsForbidden(err) {
		return backups, err
	}
	backups, _, err = client.List[*object.Backup](cmd.Context(), c, c.Namespace, nil)
	if err == nil {
		const format = "Not shown, because you lack permission to list them: backups outside namespace %s.\n"
		fmt.Fprintf(cmd.ErrOrStderr(), format, c.Namespace)
	}
	return backups, err
}

func listedBackups(backups []*object.Backup) []ListedBackup {
	listed := []ListedBackup{}
	for _, b := range backups {
		last := b.LastGood()
		for _, s := range volumes.RestorePoints(b, time.Now()) {
			listed = append(listed, ListedBackup{
				Claim:          b.Namespace + "/" + b.Name,
				BackupSnapshot: s.BackupSnapshot,
				Current:        last != nil && last.ID == s.ID,
				BeforeCommit:   s.BeforeCommit,
			})
		}
	}
	return listed
}

// note returns the last column of a backup's row.
func (b *ListedBackup) note() string {
	var notes []string
	if b.Current {
		notes = append(notes, "current")
	}
	if b.BeforeCommit != "" {
		notes = append(notes, "before commit "+display.ShortCommit(b.BeforeCommit))
	}
	notes = append(notes, b.LiveReason, b.Warning)
	return strings.Join(slices.DeleteFunc(notes, func(note string) bool { return note == "" }), "; ")
}

func printBackups(w io.Writer, backups []ListedBackup) error {
	if len(backups) == 0 {
		return nil
	}
	rows := [][]output.Cell{output.PlainCells("VOLUME", "ID", "TIME", "AGE", "SIZE", "DUMP", "CONSISTENCY", "NOTE")}
	for _, b := range backups {
		rows = append(rows, output.PlainCells(
			output.OneLine(b.name()),
			output.OneLine(b.ID),
			b.Time.UTC().Format(time.RFC3339),
			output.Ago(b.Time.Time, time.Now()),
			volumes.FormatBytes(b.Bytes),
			DumpText(b.BackupSnapshot),
			output.OneLine(output.OrDash(string(b.Consistency))),
			output.OneLine(b.note()),
		))
	}
	return output.WriteGrid(w, "", rows)
}

// printWAL says to which times each database can be restored.
func printWAL(w io.Writer, backups []*object.Backup, listed []ListedBackup) {
	for _, b := range backups {
		lines := WALLines(b)
		i := slices.IndexFunc(listed, func(l ListedBackup) bool { return l.Claim == b.Namespace+"/"+b.Name })
		if i >= 0 && len(lines) > 0 {
			fmt.Fprintf(w, "\nPostgreSQL in %s:\n  %s\n", output.OneLine(listed[i].name()), strings.Join(lines, "\n  "))
		}
	}
}

// WALLines describes the copies of a database's write-ahead log.
func WALLines(b *object.Backup) (lines []string) {
	if note := b.Status.WAL.Note(); note != "" {
		lines = append(lines, output.OneLine(note))
	}
	for _, span := range b.Status.WAL.Spans {
		line := fmt.Sprintf("can be restored to any second from %s to %s",
			span.From.UTC().Format(time.RFC3339), span.Until.UTC().Format(time.RFC3339))
		if span.History != b.Status.History {
			line += " (replaced data)"
		}
		lines = append(lines, line)
	}
	if b.Status.WAL.HasOtherFiles {
		lines = append(lines, "files outside the data directory are only in the backups")
	}
	return lines
}

// DumpText returns the ID of a backup's dump, and its size if that is known.
func DumpText(s object.BackupSnapshot) string {
	if s.DumpBytes == 0 {
		return output.OneLine(output.OrDash(s.Dump))
	}
	return output.OneLine(s.Dump) + " (" + volumes.FormatBytes(s.DumpBytes) + ")"
}

// ClaimBackup is the state of one claim's backups.
type ClaimBackup struct {
	Claim        string             `json:"claim"`                  // namespace/name
	LastBackup   *metav1.Time       `json:"lastBackup,omitempty"`   // the time of the last good backup
	LastVerified *metav1.Time       `json:"lastVerified,omitempty"` // the time of the last one that was read back
	Consistency  object.Consistency `json:"consistency,omitempty"`
	Bytes        int64              `json:"bytes,omitempty"`
	DumpBytes    int64              `json:"dumpBytes,omitempty"`
	Problem      string             `json:"problem,omitempty"` // set by `status`
	Skipped      string             `json:"skipped,omitempty"` // why it is not backed up, although nothing has failed
	// WALUntil is the time up to which the transactions of a PostgreSQL database are backed up.
	WALUntil *metav1.Time `json:"walUntil,omitempty"`
	WALNote  string       `json:"walNote,omitempty"` // why they are not
}

func Summarize(b *object.Backup) ClaimBackup {
	c := ClaimBackup{Claim: b.Namespace + "/" + b.Name, Skipped: b.Status.Skipped, WALNote: b.Status.WAL.Note()}
	if last := b.LastGood(); last != nil {
		c.LastBackup, c.DumpBytes = &last.Time, last.DumpBytes
		c.Consistency, c.Bytes = last.Consistency, last.Bytes
		c.WALUntil = last.WALUntil
	}
	if verified := b.Status.Verify.Snapshot; verified != nil {
		c.LastVerified = &verified.Time
	}
	return c
}

func Text(c ClaimBackup, now time.Time) string {
	if c.LastBackup == nil {
		return "no backup yet"
	}
	verified := "not verified yet"
	if c.LastVerified != nil {
		verified = "last verified backup " + output.Ago(c.LastVerified.Time, now)
	}
	size := volumes.FormatBackupSize(c.Bytes, c.DumpBytes)
	parts := []string{fmt.Sprintf("%s (%s, %s)", output.Ago(c.LastBackup.Time, now), size, c.Consistency)}
	if c.WALUntil != nil {
		parts = append(parts, "transactions "+output.Ago(c.WALUntil.Time, now))
	}
	if c.WALNote != "" && c.Problem == "" {
		parts = append(parts, output.OneLine(c.WALNote))
	}
	return strings.Join(append(parts, verified), " · ")
}
