package docker

import (
	"context"
	"fmt"
	"iter"
	"time"

	"github.com/docker/docker/api/types/events"
	"github.com/docker/docker/api/types/filters"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/node/docker/engine"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// followedActions lists the events that change a container's state or the engine's images. Without such a filter, each
// exec probe would cause three more events.
var followedActions = []events.Action{
	events.ActionStart, events.ActionDie, events.ActionOOM, events.ActionPause, events.ActionUnPause,
	events.ActionDestroy, events.ActionRename, events.ActionUpdate, events.ActionKill,
	events.ActionPull, events.ActionLoad, events.ActionImport,
	events.ActionTag, events.ActionUnTag, events.ActionDelete,
}

// reloadSignal is SIGHUP in an event. Scripts send it to a container that goes on running, so it explains no exit.
const reloadSignal = "1"

// Events implements runtime.Engine.
func (pl *podLister) Events(ctx context.Context) iter.Seq2[runtime.Event, error] {
	return func(yield func(runtime.Event, error) bool) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		if err := pl.forwardEvents(ctx, yield); err != nil && ctx.Err() == nil {
			yield(runtime.Event{}, fmt.Errorf("events: %w", err))
		}
	}
}

// forwardEvents subscribes to the engine's events, and yields them until the stream fails or the caller stops.
func (pl *podLister) forwardEvents(ctx context.Context, yield func(runtime.Event, error) bool) error {
	if err := pl.engine.Reconnect(ctx); err != nil {
		return err
	}
	filter := filters.NewArgs(
		filters.Arg("type", string(events.ContainerEventType)), filters.Arg("type", string(events.ImageEventType)),
	)
	for _, action := range followedActions { // a filter by label would exclude the events of images
		filter.Add("event", string(action))
	}
	// The engine sends its response a moment before the subscription starts. With Since, the engine replays the
	// events in that gap.
	since := engine.Timestamp(time.Now().Add(-pl.replay))
	messages, errs := pl.engine.API().Events(ctx, events.ListOptions{Filters: filter, Since: since})
	select {
	case err := <-errs: // the subscription failed
		return err
	default:
	}
	pl.engine.Foreign.Invalidate(time.Now()) // events may have been missed
	defer pl.engine.Cache.FollowEvents()()
	if !yield(runtime.Event{}, nil) {
		return nil
	}
	var incoming incomingImages
	for {
		select {
		case <-incoming.settled:
			incoming = incomingImages{}
			if !yield(runtime.Event{Images: true}, nil) {
				return nil
			}
		case m := <-messages:
			if incoming.postpones(m) {
				continue
			}
			if e, ours := pl.translateEvent(m); ours && !yield(e, nil) {
				return nil
			}
		case <-pl.external.StatusChanged: // see runtime.Sandbox.JoinError
			if !yield(runtime.Event{}, nil) {
				return nil
			}
		case err := <-errs:
			return err
		}
	}
}

// translateEvent translates an event. ours is false if its container does not belong to this cluster.
func (pl *podLister) translateEvent(m events.Message) (e runtime.Event, ours bool) {
	if m.Type == events.ImageEventType {
		pl.engine.Cache.InvalidateImages()
		isRemoval := m.Action == events.ActionUnTag || m.Action == events.ActionDelete
		return runtime.Event{Images: true, IsRemoval: isRemoval}, true
	}
	e.UID = types.UID(m.Actor.Attributes[engine.LabelUID])
	if e.UID == "" || m.Actor.Attributes[engine.LabelCluster] != pl.engine.Cluster {
		pl.engine.Foreign.Invalidate(time.Now())
		return e, false
	}
	pl.engine.Cache.Invalidate(m.Actor.ID)
	switch m.Action {
	case events.ActionStart:
		pl.engine.Cache.ClearSignaled(m.Actor.ID)
	case events.ActionKill:
		if m.Actor.Attributes["signal"] != reloadSignal {
			pl.engine.Cache.MarkSignaled(m.Actor.ID)
		}
	case events.ActionDie:
		e.Exited = m.Actor.ID
	}
	return e, true
}
