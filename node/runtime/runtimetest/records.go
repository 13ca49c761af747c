package runtimetest

import (
	"context"
	"maps"

	"k8s.io/apimachinery/pkg/types"
)

// Records implements runtime.Engine.
func (f *Fake) Records(ctx context.Context) (map[types.UID]string, error) {
	if err := f.recordCall(ctx, Call{Method: "Records"}); err != nil {
		return nil, err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	return maps.Clone(f.records), nil
}

// SaveRecord implements runtime.Engine.
func (f *Fake) SaveRecord(ctx context.Context, uid types.UID, text string) error {
	if err := f.recordCall(ctx, Call{Method: "SaveRecord"}); err != nil {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.records == nil {
		f.records = map[types.UID]string{}
	}
	if _, exists := f.records[uid]; !exists {
		f.records[uid] = text
	}
	return nil
}

// DeleteRecord implements runtime.Engine.
func (f *Fake) DeleteRecord(ctx context.Context, uid types.UID) error {
	if err := f.recordCall(ctx, Call{Method: "DeleteRecord"}); err != nil {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.records, uid)
	return nil
}
