package cli

import (
	"context"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/internal/backoff"
)

// backupPollInterval is how often `backup now` asks for the progress.
const backupPollInterval = 250 * time.Millisecond

// BackupServer makes backups on request. It is a server's admin socket, which exists only on Linux.
type BackupServer interface {
	RequestBackup(ctx context.Context, namespace, claim string) (volumes.BackupProgress, error)
	BackupProgress(ctx context.Context, namespace, claim string, request int64) (volumes.BackupProgress, error)
}

// BackupNowCommand returns `backup now`. The caller adds the flags that configure server.
func BackupNowCommand(server BackupServer) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "now NAMESPACE/CLAIM|cluster",
		Short: "Back up a claim now, and wait for the result",
		Long: `Back up a claim or the cluster itself, and wait for the result. No Pod is stopped outside the schedule,
even with mainstay.dev/backup-stop. The backup continues if you interrupt the command.
The command also accepts that earlier backups have vanished or shrunk, which ends those findings.

Run it on any server, as root or as the user that the server runs as. It uses the admin socket,
<data-dir>/admin.sock.

Exit codes:
  0  the backup has succeeded
  1  it has failed, or the claim does not exist or is skipped
  2  error: the result is unknown`,
		Example: `  mainstay backup now shop/data && git push
  mainstay backup now shop/data -o json | jq -r .id`,
		Args: OneArg("NAMESPACE/CLAIM or " + clusterBackupArg),
	}
	output := AddOutput(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		namespace, claim, err := parseBackupArg(args[0])
		if err != nil {
			return usageError(cmd, err)
		}
		result, err := awaitBackup(cmd, server, namespace, claim)
		if err != nil {
			return err
		}
		if result.Backup == nil {
			return Negativef("%s was not backed up: %s", args[0], oneLine(result.Failure))
		}
		backup := ListedBackup{Claim: namespace + "/" + claim, BackupSnapshot: *result.Backup, Current: true}
		return output.Write(cmd.OutOrStdout(), backup, func(w io.Writer) error {
			return printBackups(w, []ListedBackup{backup})
		})
	}
	return cmd
}

func awaitBackup(cmd *cobra.Command, server BackupServer, namespace, claim string) (volumes.BackupProgress, error) {
	ctx := cmd.Context()
	line := &progress{w: cmd.ErrOrStderr()}
	defer line.clear()
	current, err := server.RequestBackup(ctx, namespace, claim)
	for err == nil && current.Activity != "" {
		line.show(namespace + "/" + claim + ": " + oneLine(current.Activity))
		if !backoff.Sleep(ctx, backupPollInterval) {
			return current, context.Cause(ctx)
		}
		current, err = server.BackupProgress(ctx, namespace, claim, current.Request)
	}
	return current, err
}
