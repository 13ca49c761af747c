package load

import (
	"context"
	"path"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest"
	"github.com/mainstay-cluster/mainstay/manifest/clusterkey"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
	"github.com/mainstay-cluster/mainstay/manifest/source"
)

// checkBackupKey adds a problem to t if the Cluster has spec.backups, but the tree has no cluster key.
func (l *Loader) checkBackupKey(ctx context.Context, p *pass, tree Tree, t manifest.Decoded) error {
	cluster, ok := clusterWithBackups(t)
	if !ok || l.Part || l.Recorded != nil {
		return nil
	}
	return p.requireKey(ctx, tree, t, cluster.FieldProblem(object.CodeMissingKey, "spec.backups",
		"backups are encrypted with passwords that derive from the cluster key, but the repository has none: "+
			"run `mainstay key create`, and commit %s", clusterkey.Path))
}

func clusterWithBackups(t manifest.Decoded) (decode.Located, bool) {
	for i, m := range t.Files {
		if m == nil || t.Listing.Files[i].Path != source.ClusterFile {
			continue
		}
		at := decode.Located{Path: path.Join(t.Prefix, source.ClusterFile), TreePath: source.ClusterFile}
		for _, d := range m.Locate(nil, at) {
			if cluster, ok := d.Object.(*object.Cluster); ok && cluster.Spec.Backups != nil {
				return d, true
			}
		}
	}
	return decode.Located{}, false
}
