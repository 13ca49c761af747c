package alerts

import (
	"context"
	"fmt"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// recordStore keeps one receiver's record: in the store, or on this server while there is no quorum.
type recordStore interface {
	load() object.AlertRecordSpec // the result is shared
	save(ctx context.Context, record object.AlertRecordSpec) error
}

// storedRecord is an AlertRecord in the store.
type storedRecord struct {
	store *state.Store
	name  string
}

func recordOf(view state.Reader, name string) object.AlertRecordSpec {
	if !hasRecords(view) {
		return object.AlertRecordSpec{}
	}
	if record, ok := state.Get[*object.AlertRecord](view, state.Key{Name: name}); ok {
		return record.Spec
	}
	return object.AlertRecordSpec{}
}

func (s storedRecord) load() object.AlertRecordSpec { return recordOf(s.store.View(), s.name) }

func (s storedRecord) save(ctx context.Context, record object.AlertRecordSpec) error {
	err := s.store.Mutate(ctx, func(tx *state.Txn) {
		stored, exists := state.Get[*object.AlertRecord](tx, state.Key{Name: s.name})
		switch {
		case exists && isEmpty(record):
			tx.Delete(stored)
		case exists:
			tx.Update(&object.AlertRecord{ObjectMeta: *stored.ObjectMeta.DeepCopy(), Spec: *record.DeepCopy()})
		case !isEmpty(record):
			tx.Create(&object.AlertRecord{ObjectMeta: metav1.ObjectMeta{Name: s.name}, Spec: *record.DeepCopy()})
		}
	})
	if err != nil {
		return fmt.Errorf("record the alerts of %s: %w", s.name, err)
	}
	return nil
}
