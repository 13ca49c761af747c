package runtimetest

import (
	"context"
	"fmt"
	"slices"

	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// SetAlias implements runtime.Engine.
func (f *Fake) SetAlias(ctx context.Context, id, alias string) error {
	if err := f.recordCall(ctx, newCall("SetAlias", f.find(id))); err != nil {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	_, c := f.lookup(id)
	switch {
	case c == nil:
		return fmt.Errorf("rename container %s: %w", id, runtime.ErrNotFound)
	case c.Alias == alias:
		return nil
	case alias != "" && f.isNameInUse(alias):
		return fmt.Errorf("rename container %s to %s: %w", id, alias, runtime.ErrNameInUse)
	}
	c.Alias = alias
	f.emitChange(c.uid)
	return nil
}

// isNameInUse reports whether any container has a name. The caller holds mu.
func (f *Fake) isNameInUse(name string) bool {
	for _, pod := range f.pods {
		if slices.ContainsFunc(pod.containers, func(c *fakeContainer) bool { return c.Alias == name }) {
			return true
		}
	}
	return slices.Contains(f.foreignNames, name)
}

// SetForeignNames sets the names of the containers that others have created. That causes no event.
func (f *Fake) SetForeignNames(names ...string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.foreignNames = names
}
