//go:build linux

package main

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/mainstay-cluster/mainstay/cli/client"
	"github.com/mainstay-cluster/mainstay/cli/command"
	"github.com/mainstay-cluster/mainstay/internal/archive"
	"github.com/mainstay-cluster/mainstay/server/recovery"
)

// resetCommand returns the command that resets the store of a stopped server. Volumes are kept.
func resetCommand() *cobra.Command {
	var dataDir string
	var identity bool
	cmd := &cobra.Command{
		Use:   "reset",
		Short: managementSummaries["reset"],
		Long: `Reset the store of "mainstay up" or "mainstay server". Use this command instead of deleting the data
directory, which also contains the volumes of this host. The server must be stopped.

On its next start, a single server rebuilds the cluster from the repository, and adopts the running
Pods and their volumes. The CA is kept, so nodes and kubeconfigs keep working. If the cluster hosts
its own repository (--serve-git), push it again.

With --identity, the CA and the server's name are also reset. Use it before you restore a snapshot
or join this host as a new server. Always use it in a cluster with several servers: otherwise this
server may start a second cluster.

Nothing is deleted: the old files are moved to <data-dir>/reset. No key is needed. With --key-file,
or when the server next starts with a key, they are packed into an encrypted archive.`,
		Example: `  # Reset the store; then start the server as usual
  mainstay reset

  # Prepare to restore a snapshot, or to join with a token
  mainstay reset --identity`,
		Args: command.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			scope, next := recovery.Store, "start the server as usual; with --serve-git, push the repository again"
			if identity {
				scope, next = recovery.StoreAndIdentity, "restore a snapshot, join a cluster, or start a new one"
			}
			key, err := loadKeyFile(cmd)
			if err != nil {
				return err
			}
			backupDir, err := recovery.Reset(dataDir, scope, time.Now())
			if err != nil {
				return err
			}
			if key != nil {
				if err := archive.Encrypt(backupDir, key); err != nil {
					return fmt.Errorf("moved the store to %s, but cannot encrypt it: %w", backupDir, err)
				}
				backupDir += archive.Suffix
			}
			fmt.Fprintf(cmd.OutOrStdout(), "moved the store to %s; volumes and containers are untouched\nnow %s\n",
				backupDir, next)
			return nil
		},
	}
	cmd.Flags().StringVar(&dataDir, "data-dir", client.DefaultDataDir(), "the stopped server's data `DIRECTORY`")
	cmd.Flags().BoolVar(&identity, "identity", false, "also reset the CA and the server's name")
	addKeyFileFlag(cmd, "encrypts the old files")
	return cmd
}
