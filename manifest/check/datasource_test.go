package check_test

import (
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/manifest/loadtest"
)

func claimOfSize(metadata, size, more string) string {
	spec := "spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: " + size + "}}, " + more + "}"
	return loadtest.ManifestOf("v1", "PersistentVolumeClaim", metadata, spec)
}

func TestDataSourceIsChecked(t *testing.T) {
	const (
		fromA      = "dataSource: {kind: PersistentVolumeClaim, name: a}"
		fromShop   = "dataSourceRef: {kind: PersistentVolumeClaim, namespace: shop, name: a}"
		fromBackup = "dataSourceRef: {apiGroup: mainstay.dev, kind: Backup, namespace: shop, name: a}"
	)
	original := claimOfSize("name: a", "2Gi", "")
	copyOf := func(source string) string { return claimOfSize("name: b", "2Gi", source) }
	shop := loadtest.ManifestOf("v1", "Namespace", "name: shop", "---") +
		claimOfSize("name: a, namespace: shop", "2Gi", "")
	grant := func(namespace, to string) string {
		spec := "spec: {from: [{group: '', kind: PersistentVolumeClaim, namespace: " + namespace + "}], " +
			"to: [" + to + "]}"
		return loadtest.ManifestOf("gateway.networking.k8s.io/v1", "ReferenceGrant", "name: g, namespace: shop", spec)
	}
	claims, backups := "{group: '', kind: PersistentVolumeClaim}", "{group: mainstay.dev, kind: Backup, name: a}"
	set := func(source string) string {
		return loadtest.ManifestOf("apps/v1", "StatefulSet", "name: my-db", "spec: {selector: {matchLabels: {a: b}}, "+
			"template: {metadata: {labels: {a: b}}, spec: {containers: [{name: c, image: c}]}}, volumeClaimTemplates: "+
			"[{metadata: {name: d}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 3Gi}}, "+
			source+"}}]}")
	}
	const fromSet = "dataSource: {kind: PersistentVolumeClaim, name: d-my-db-0}"
	nfs := loadtest.ManifestOf("storage.k8s.io/v1", "StorageClass", "name: nfs",
		"provisioner: "+provision.DockerVolumes)
	onNFS := claimOfSize("name: a", "2Gi", "storageClassName: nfs")
	for name, tc := range map[string]struct {
		documents []string
		want      string
	}{
		"claim":           {[]string{original, copyOf(fromA)}, ""},
		"template":        {[]string{original, set(fromA)}, ""},
		"undeclared":      {[]string{copyOf(fromA)}, "PersistentVolumeClaim default/a is not declared"},
		"in a template":   {[]string{set(fromA)}, "spec.volumeClaimTemplates[0].spec.dataSource: "},
		"too small":       {[]string{set(""), copyOf(fromSet)}, "request at least 3Gi"},
		"cycle":           {[]string{set(fromSet)}, "a copy of itself"},
		"class":           {[]string{original, nfs, copyOf(fromA + ", storageClassName: nfs")}, "use the class local"},
		"source's class":  {[]string{onNFS, nfs, copyOf(fromA)}, "cannot be cloned"},
		"no grant":        {[]string{shop, copyOf(fromShop)}, "add a ReferenceGrant"},
		"grant":           {[]string{shop, grant("default", claims), copyOf(fromShop)}, ""},
		"another's grant": {[]string{shop, grant("other", claims), copyOf(fromShop)}, "add a ReferenceGrant"},
		"another kind":    {[]string{shop, grant("default", claims), copyOf(fromBackup)}, "add a ReferenceGrant"},
		"no backups":      {[]string{shop, grant("default", backups), copyOf(fromBackup)}, "set spec.backups"},
		"snapshot": {[]string{copyOf("dataSource: {apiGroup: snapshot.storage.k8s.io, kind: VolumeSnapshot, name: s}")},
			"kind VolumeSnapshot is not supported: name a PersistentVolumeClaim"},
	} {
		t.Run(name, func(t *testing.T) {
			_, got := loadtest.Load(t, loadtest.OneFile(tc.documents).Files)
			if len(got) != min(1, len(tc.want)) || !strings.Contains(strings.Join(got, ""), tc.want) {
				t.Errorf("problems = %q, want %q", got, tc.want)
			}
		})
	}
}

func TestDataSourceOfBackupOperatorIsNoted(t *testing.T) {
	for _, source := range []string{
		"dataSourceRef: {apiGroup: volsync.backube, kind: ReplicationDestination, name: a}",
		"dataSourceRef: {apiGroup: kopiur.home-operations.com, kind: Restore, name: a}",
	} {
		loadtest.OneFile([]string{claimOfSize("name: a", "1Gi", source)}, "backups are not read").Check(t)
	}
}
