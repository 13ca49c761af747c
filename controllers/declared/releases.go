package declared

import (
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/releases"
	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// ReleaseController returns the controller that finds out whether a new Helm release was installed before. It has one
// key, because any volume may belong to any release.
func ReleaseController() engine.Controller {
	all := state.Key{Name: "releases"}
	return engine.Controller{
		Name: "releases",
		Triggers: []engine.Trigger{
			engine.Each(engine.FixedKey[*object.Inventory](all)),
			engine.Each(engine.FixedKey[*corev1.PersistentVolume](all)),
			engine.Each(engine.FixedKey[*object.VolumeTask](all)),
		},
		Reconcile: decideReleases,
	}
}

func decideReleases(tx *state.Txn, _ state.Key, _ time.Time) (again time.Duration, _ error) {
	for _, inventory := range releases.Unfinished(tx) {
		awaited := podcontrol.UnreportedNodes(tx, inventory)
		releases.Decide(tx, inventory, awaited)
		if len(awaited) > 0 {
			again = podcontrol.NodePollInterval
		}
	}
	return again, nil
}
