package engine

import (
	"context"
	"slices"

	"github.com/docker/docker/api/types/image"
	"github.com/docker/docker/api/types/system"
)

// InspectImage describes an image that the engine has.
func (e *Client) InspectImage(ctx context.Context, ref string) (image.InspectResponse, error) {
	ctx, endCall := BeginCall(ctx, ReadTimeout, "inspect image "+ref)
	found, err := e.API().ImageInspect(ctx, ref)
	if err == nil {
		e.inspectedImages.Add(found.ID, found)
	}
	return found, endCall(err)
}

// BuiltImageID returns the ID of a built image that the engine has. The services of a project often share one, so a
// recent result is reused until an event reports a change. Other names can move to a new image, and are never cached.
func (e *Client) BuiltImageID(ctx context.Context, name string) (string, error) {
	id, generation := e.Cache.imageID(name)
	if id != "" {
		return id, nil
	}
	found, err := e.InspectImage(ctx, name)
	if err != nil {
		return "", err
	}
	e.Cache.setImageID(name, found.ID, generation)
	return found.ID, nil
}

// RemoveImage removes a name, and its image if that has no other.
func (e *Client) RemoveImage(ctx context.Context, name string) error {
	defer e.Cache.InvalidateImages() // the event comes later
	ctx, endCall := BeginCall(ctx, ChangeTimeout, "remove image "+name)
	_, err := e.API().ImageRemove(ctx, name, image.RemoveOptions{})
	return endCall(err)
}

// maxInspectedImages covers the images whose containers are about to start.
const maxInspectedImages = 16

// InspectImageContent is like InspectImage for callers that read only what never changes under an ID. It may describe
// an image that is gone. With containerd's image store, each inspection measures the image anew.
func (e *Client) InspectImageContent(ctx context.Context, ref string) (image.InspectResponse, error) {
	if found, ok := e.inspectedImages.Get(ref); ok {
		return found.(image.InspectResponse), nil
	}
	return e.InspectImage(ctx, ref)
}

// IncomingRepository holds the temporary names of images that are being built or copied.
const IncomingRepository = "mainstay.dev/incoming"

// PauseRepository is the repository of the sandbox images of all versions of Mainstay.
const PauseRepository = "mainstay.dev/pause"

// UsesContainerdStore reports whether the engine keeps its images in containerd's image store.
func UsesContainerdStore(engine *system.Info) bool {
	return slices.Contains(engine.DriverStatus, [2]string{"driver-type", Snapshotter})
}

// Snapshotter is the type of the containerd plugins that store images and containers' writable layers.
const Snapshotter = "io.containerd.snapshotter.v1"
