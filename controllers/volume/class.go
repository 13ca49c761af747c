package volume

import (
	"time"

	storagev1 "k8s.io/api/storage/v1"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

var localKey = state.Key{Name: provision.DefaultStorageClass}

// classController returns the controller that maintains the built-in StorageClass, so that API clients see it.
func classController() engine.Controller {
	return engine.Controller{
		Name: "storage-classes",
		Triggers: []engine.Trigger{
			engine.Each(engine.FixedKey[*object.Cluster](localKey)),
			engine.Each(engine.FixedKey[*storagev1.StorageClass](localKey)),
		},
		Reconcile: func(tx *state.Txn, key state.Key, _ time.Time) (time.Duration, error) {
			if tables.Level(tx) >= object.KindFor[*storagev1.StorageClass]().Since {
				syncLocalClass(tx, key)
			}
			return 0, nil
		},
	}
}

// syncLocalClass creates the built-in class if it is missing. The class is the default unless Git declares another
// default.
func syncLocalClass(tx *state.Txn, key state.Key) {
	isDefault := volumes.DefaultClass(tx) == key.Name
	class, exists := state.Get[*storagev1.StorageClass](tx, key)
	switch {
	case !exists:
		class = provision.LocalClass()
		provision.SetDefaultClass(class, isDefault)
		tx.Create(class)
	case !tables.IsDeclared(tx, class) && provision.IsDefaultClass(class) != isDefault:
		class = class.DeepCopy()
		provision.SetDefaultClass(class, isDefault)
		tx.Update(class)
	}
}
