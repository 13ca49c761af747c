package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"k8s.io/apimachinery/pkg/watch"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// watchEvent says that an object exists, has changed or was deleted.
type watchEvent struct {
	object  object.Object
	deleted bool
	synced  bool // marks the end of the initial list; object is nil
}

// listAndWatch sends every object of a kind, then an event with synced set, then every further change until ctx is
// done.
func (c *client) listAndWatch(ctx context.Context, k object.Kind, changes chan<- watchEvent) error {
	send := func(event watchEvent) error {
		select {
		case changes <- event:
			return nil
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	for {
		var response rawList
		if err := c.get(ctx, request{path: apiPath(k, "", "")}, &response); err != nil {
			return err
		}
		handle := func(changeType string, raw []byte) error {
			obj := k.New()
			if err := json.Unmarshal(raw, obj); err != nil {
				return fmt.Errorf("read a %s: %w", k.Kind, err)
			}
			return send(watchEvent{object: obj, deleted: changeType == string(watch.Deleted)})
		}
		for _, raw := range response.Items {
			if err := handle(string(watch.Added), raw); err != nil {
				return err
			}
		}
		if err := send(watchEvent{synced: true}); err != nil {
			return err
		}
		err := c.watchFrom(ctx, request{path: apiPath(k, "", "")}, response.ResourceVersion, handle)
		if !errors.Is(err, errRelist) {
			return err
		}
	}
}
