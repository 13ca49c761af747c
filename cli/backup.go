package cli

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// clusterBackupArg stands for the cluster's own snapshots, in place of NAMESPACE/CLAIM.
const clusterBackupArg = "cluster"

func backupCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "backup",
		GroupID: GroupGit,
		Short:   "Make and list backups, and open them with restic",
		Long: `Make and list the backups of a claim, or of the cluster itself. "password" and "repository" print what
restic needs to open them. These two read a clone of the repository, and need no cluster.
A volume of a Compose project is PROJECT/VOLUME.`,
		Example: `  mainstay backup now shop/data
  mainstay backup list shop/data

  export RESTIC_REPOSITORY=$(mainstay backup repository shop/data)
  export RESTIC_PASSWORD=$(mainstay backup password shop/data --key-file ~/mainstay.key)
  restic snapshots`,
		Args: NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(backupListCommand(), backupPasswordCommand(), backupRepositoryCommand())
	return cmd
}

func backupPasswordCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "password NAMESPACE/CLAIM|cluster",
		Short: "Print the password of a claim's restic repository",
		Long: `Print the password of a claim's restic repository, or of that with the cluster's own snapshots.
It derives from the cluster key and the names, so the claim need not exist any more.

The key is read from ` + keyLocations,
		Example: `  mainstay backup password shop/data --key-file ~/mainstay.key
  mainstay backup password cluster --key-file ~/mainstay.key`,
		Args: OneArg("NAMESPACE/CLAIM or " + clusterBackupArg),
		RunE: func(cmd *cobra.Command, args []string) error {
			namespace, claim, err := parseBackupArg(args[0])
			if err != nil {
				return usageError(cmd, err)
			}
			return workspaceOf(cmd).PrintBackupPassword(cmd.Context(), namespace, claim)
		},
	}
	addKeyFileFlag(cmd)
	addClusterPathFlag(cmd)
	return cmd
}

func backupRepositoryCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "repository NAMESPACE/CLAIM|cluster",
		Short:   "Print the location of a claim's restic repository",
		Example: `  mainstay backup repository shop/data`,
		Args:    OneArg("NAMESPACE/CLAIM or " + clusterBackupArg),
		RunE: func(cmd *cobra.Command, args []string) error {
			namespace, claim, err := parseBackupArg(args[0])
			if err != nil {
				return usageError(cmd, err)
			}
			return workspaceOf(cmd).PrintBackupRepository(namespace, claim)
		},
	}
	addClusterPathFlag(cmd)
	return cmd
}

func parseBackupArg(arg string) (namespace, claim string, err error) {
	if arg == clusterBackupArg {
		return object.ClusterBackupNamespace, object.ClusterBackupName, nil
	}
	namespace, claim, ok := composeview.ParseVolume(arg)
	if !ok {
		return "", "", fmt.Errorf("%q is neither NAMESPACE/CLAIM, such as shop/data, nor %s", arg, clusterBackupArg)
	}
	return namespace, claim, nil
}
