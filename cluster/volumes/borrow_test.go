package volumes_test

import (
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

// Whoever may declare only claims must not reach the volumes of other namespaces.
func TestProviderNeedsTheExternalVolumeInTheNamespace(t *testing.T) {
	namespace := func(name, dockerVolumes string) *corev1.Namespace {
		n := &corev1.Namespace{}
		n.Name, n.Annotations = name, map[string]string{dockeropts.DockerVolumesAnnotation: dockerVolumes}
		return n
	}
	cluster := &object.Cluster{}
	cluster.Name, cluster.Status.Level = "test", object.Level
	lender, borrower := &corev1.PersistentVolumeClaim{}, &corev1.PersistentVolumeClaim{}
	lender.Namespace, lender.Name = "shop", "db"
	borrower.Namespace, borrower.Name = "report", "in"+dockeropts.BorrowerSuffix
	borrower.Annotations = map[string]string{dockeropts.LenderAnnotation: "shop/db"}
	for listed, isLent := range map[string]bool{
		`{"in": {"name": "shop_db", "external": true}}`: true,
		`{"in": {"name": "shop_db"}}`:                   false,
		`{"in": {"name": "other", "external": true}}`:   false,
		`{}`: false,
	} {
		s := statetest.New(t, cluster)
		statetest.Put(t, s, namespace("shop", `{"db": {"name": "shop_db"}}`), namespace("report", listed), lender)
		got := volumes.Provider(s.View(), borrower)
		if (got != nil) != isLent || isLent && state.KeyOf(got) != state.KeyOf(lender) {
			t.Errorf("with %s, the provider is %+v", listed, got)
		}
	}
}
