package nodeapi

import (
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

func TestRebuildAdoptsNewestPins(t *testing.T) {
	cluster := &object.Cluster{ObjectMeta: metav1.ObjectMeta{Name: "c"}}
	cluster.Status.Level = object.RemoteLevel
	rebuilt := statetest.New(t, cluster.DeepCopy())
	for _, version := range []string{"2", "3", "1"} {
		pins := &object.RemotePins{ObjectMeta: metav1.ObjectMeta{Name: object.RemotePinsName}}
		pins.Spec.Record, pins.Spec.ChangedAt = version, metav1.Unix(int64(version[0]), 0)
		pins.Spec.Inputs = []object.RemoteInput{{Key: "k", Resolved: version, URL: "https://example.com"}}
		lost := statetest.New(t, cluster.DeepCopy(), pins)
		records := jobResultChanges(lost.View(), "n", &nodeproto.StoredRecords{}).Keep
		for _, text := range records {
			if strings.Contains(text, "example.com") {
				t.Errorf("the node learns an address: %s", text)
			}
		}
		statetest.Update(t, rebuilt, func(tx *state.Txn) {
			adoptPins(tx, cluster, nodeproto.Registration{Records: records})
		})
	}
	if pins, ok := remotePins(rebuilt.View()); !ok || pins.Spec.Inputs[0].Resolved != "3" {
		t.Errorf("pins = %+v", pins)
	}
}
