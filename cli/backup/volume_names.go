package backup

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"path/filepath"

	"github.com/spf13/cobra"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cli/client"
	"github.com/mainstay-cluster/mainstay/cli/lookup"
	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// findClaim is like ParseArg, but also finds a volume by its name alone, and one that has another name in Docker.
func findClaim(ctx context.Context, c *client.Client, arg string) (namespace, claim string, err error) {
	if arg == clusterBackupArg {
		return ParseArg(arg)
	}
	found, err := lookup.Volume(ctx, c, arg)
	if found != nil {
		return found.GetNamespace(), found.GetName(), nil
	}
	namespace, claim, syntaxErr := ParseArg(arg)
	if syntaxErr != nil {
		return "", "", cmp.Or(err, fmt.Errorf("%w: `mainstay get volumes` lists the volumes", syntaxErr))
	}
	return namespace, claim, nil
}

// findClaimOnServer is findClaim for a command that has --data-dir instead of a kubeconfig.
func findClaimOnServer(cmd *cobra.Command, arg string) (namespace, claim string, err error) {
	dir, _ := cmd.Flags().GetString("data-dir") // without it, the next step fails
	c, err := (&client.Connection{Kubeconfig: filepath.Join(dir, "kubeconfig")}).Open()
	if err != nil {
		return ParseArg(arg)
	}
	return findClaim(cmd.Context(), c, arg)
}

// nameVolumes gives the backups of Compose projects the names of their volumes, as far as the user may see those.
func nameVolumes(ctx context.Context, c *client.Client, backups []ListedBackup) {
	query := url.Values{"labelSelector": {object.ComposeProjectLabel}}
	claims, _, _ := client.List[*corev1.PersistentVolumeClaim](client.WithOptionalReads(ctx), c, "", query)
	names := map[string]string{}
	for _, claim := range claims {
		names[claim.Namespace+"/"+claim.Name] = composeview.VolumeName(claim)
	}
	for i := range backups {
		backups[i].Volume = names[backups[i].Claim]
	}
}

// name returns the name by which users know the volume of a backup.
func (b *ListedBackup) name() string { return cmp.Or(b.Volume, b.Claim) }
