//go:build linux

package main

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/mainstay-cluster/mainstay/cli/client"
	"github.com/mainstay-cluster/mainstay/cli/command"
	"github.com/mainstay-cluster/mainstay/cli/output"
	"github.com/mainstay-cluster/mainstay/server/admin"
	"github.com/mainstay-cluster/mainstay/server/recovery"
	"github.com/mainstay-cluster/mainstay/state/backup"
)

// What a snapshot does and does not contain, as printed by `snapshot inspect`.
var (
	snapshotIncludes = []string{
		"the store: declared objects including Secret values, history, join tokens (hashed), Events",
		"the CA's certificate and key: nodes and clients keep trusting the cluster",
	}
	snapshotExcludes = []string{
		"the repository: it is fetched again",
		"containers, images and volumes: they are on the nodes",
		"node keys and names: they are in the nodes' data directories",
	}
)

// snapshotCommand returns the commands that save, inspect and restore snapshots.
func snapshotCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "snapshot",
		Short: managementSummaries["snapshot"],
		Long: `Save, inspect and restore snapshots of the cluster's store and CA.

The repository alone is enough to rebuild a cluster. A snapshot also preserves the history and the
CA, so nodes do not need new join tokens.

Anyone who can read a snapshot controls the cluster: it contains the CA's key and the values of
Secrets. If the server has a key, the file is encrypted with it. The file is readable only by its
owner; keep it that way.`,
		Example: `  # Save a snapshot on a server, as root
  mainstay snapshot save /backup/prod.mainstay

  # Verify it
  mainstay snapshot inspect /backup/prod.mainstay

  # Restore it on a new host; then run "mainstay server" or "mainstay up"
  mainstay snapshot restore /backup/prod.mainstay`,
	}
	return command.Parent(cmd, snapshotSaveCommand(), snapshotInspectCommand(), snapshotRestoreCommand())
}

func snapshotSaveCommand() *cobra.Command {
	var client admin.Client
	cmd := &cobra.Command{
		Use:   "save FILE",
		Short: "Save a snapshot of the running server to a file",
		Long: `Save a snapshot to FILE without stopping the server. The snapshot includes every write that the
cluster has acknowledged. An existing FILE is replaced only after the new snapshot is verified.
If the server has a key, FILE is an age file for that key.

Run this command on a server, as root or as the user that the server runs as.`,
		Example: `  mainstay snapshot save /backup/prod.mainstay
  mainstay snapshot save "/backup/prod-$(date +%F).mainstay"`,
		Args: command.OneArg("a snapshot FILE"),
		RunE: func(cmd *cobra.Command, args []string) error {
			dir := filepath.Dir(args[0])
			if _, err := os.Stat(dir); errors.Is(err, fs.ErrNotExist) {
				return fmt.Errorf("directory %s not found", dir)
			}
			saved, err := client.SaveSnapshot(cmd.Context(), args[0])
			if err != nil {
				return err
			}
			protection := "contains secrets"
			if len(saved.Recipients) > 0 {
				protection = describeEncryption(saved.Recipients)
			}
			fmt.Fprintf(cmd.OutOrStdout(), "saved cluster %s at version %d to %s (%d bytes, mode 0600; %s)\n",
				saved.Header.Cluster, saved.Header.Version, args[0], saved.Size, protection)
			return nil
		},
	}
	addAdminFlags(cmd.Flags(), &client)
	return cmd
}

func snapshotInspectCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "inspect FILE",
		Short: "Verify a snapshot and summarize its contents, without secrets",
		Example: `  mainstay snapshot inspect /backup/prod.mainstay
  mainstay snapshot inspect /backup/prod.mainstay -o json`,
		Args: command.OneArg("a snapshot FILE"),
	}
	format := output.AddFlag(cmd)
	addKeyFileFlag(cmd, "decrypts the snapshot")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		key, err := loadKeyFile(cmd)
		if err != nil {
			return err
		}
		b, err := backup.Open(args[0], key)
		if err != nil {
			return err
		}
		summary := snapshotSummary{
			Header:   b.Header,
			Size:     b.Size,
			Objects:  b.Counts(),
			Includes: snapshotIncludes,
			Excludes: snapshotExcludes,

			EncryptedFor: b.Recipients,
		}
		return format.Write(cmd.OutOrStdout(), summary, summary.print)
	}
	return cmd
}

// snapshotSummary is the output of inspect.
type snapshotSummary struct {
	backup.Header
	Size     int64          `json:"size"`
	Objects  map[string]int `json:"objects"`
	Includes []string       `json:"holds"`
	Excludes []string       `json:"lacks"`

	EncryptedFor []string `json:"encryptedFor,omitempty"`
}

func (s snapshotSummary) print(out io.Writer) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintf(w, "Cluster:\t%s\n", s.Cluster)
	fmt.Fprintf(w, "Saved:\t%s by Mainstay %s\n", s.Created.Format(time.RFC3339), s.Mainstay)
	fmt.Fprintf(w, "Version:\t%d (log index %d)\n", s.Version, s.Index)
	fmt.Fprintf(w, "Repository:\t%s\n", strings.TrimSpace(s.Repo+" "+s.Branch+" "+s.Path))
	fmt.Fprintf(w, "Revision:\t%s\n", s.Revision)
	fmt.Fprintf(w, "Size:\t%d bytes, verified\n", s.Size)
	if len(s.EncryptedFor) > 0 {
		fmt.Fprintf(w, "Protection:\t%s\n", describeEncryption(s.EncryptedFor))
	}
	var counts []string
	for _, kind := range slices.Sorted(maps.Keys(s.Objects)) {
		counts = append(counts, fmt.Sprintf("%d %s", s.Objects[kind], kind))
	}
	if len(counts) > 0 {
		fmt.Fprintf(w, "Objects:\t%s\n", strings.Join(counts, "\n\t"))
	}
	fmt.Fprintf(w, "Includes:\t%s\n", strings.Join(s.Includes, "\n\t"))
	fmt.Fprintf(w, "Excludes:\t%s\n", strings.Join(s.Excludes, "\n\t"))
	return w.Flush()
}

func snapshotRestoreCommand() *cobra.Command {
	var dataDir string
	cmd := &cobra.Command{
		Use:   "restore FILE",
		Short: "Restore a snapshot into a new data directory",
		Long: `Create the data directory of a single server from a snapshot. The directory must not be in use, and
must be empty or prepared with "mainstay reset --identity", which keeps its volumes.

Then start "mainstay server" or "mainstay up" as usual. The server reads the repository, adopts the
Pods that are running on the nodes, and syncs to the head of the branch. Pods that are still
declared are not restarted, and nothing is started or stopped until the repository has been read.

Never start the replaced server again.`,
		Example: `  # Restore into the default data directory
  mainstay snapshot restore /backup/prod.mainstay

  # Restore into another directory, and start the cluster
  mainstay snapshot restore /backup/prod.mainstay --data-dir /srv/mainstay
  mainstay up --repo /srv/deploy --data-dir /srv/mainstay`,
		Args: command.OneArg("a snapshot FILE"),
		RunE: func(cmd *cobra.Command, args []string) error {
			key, err := loadKeyFile(cmd)
			if err != nil {
				return err
			}
			b, err := recovery.Restore(cmd.Context(), args[0], dataDir, key)
			if err != nil {
				return err
			}
			flags := "--repo"
			if key != nil {
				flags += " and --key-file"
			}
			fmt.Fprintf(cmd.OutOrStdout(), "restored cluster %s in %s from version %d, saved %s\n"+
				"now start the server as usual, with the same %s\n",
				b.Header.Cluster, dataDir, b.Header.Version, b.Header.Created.Format(time.RFC3339), flags)
			return nil
		},
	}
	cmd.Flags().StringVar(&dataDir, "data-dir", client.DefaultDataDir(),
		"data `DIRECTORY` to restore into; "+
			"if it exists, it must be empty or prepared with \"mainstay reset --identity\"")
	addKeyFileFlag(cmd, "decrypts the snapshot and encrypts the data directory")
	return cmd
}
