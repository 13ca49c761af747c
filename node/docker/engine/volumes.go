package engine

import (
	"context"

	enginevolume "github.com/docker/docker/api/types/volume"
)

// InspectVolume returns a Docker volume, or nil if it does not exist.
func (e *Client) InspectVolume(ctx context.Context, name string) (*enginevolume.Volume, error) {
	ctx, endCall := BeginCall(ctx, ReadTimeout, "inspect volume "+name)
	v, err := e.API().VolumeInspect(ctx, name)
	if err != nil {
		return nil, endCall(IgnoreNotFound(err))
	}
	return &v, endCall(nil)
}

// ListVolumes returns the cluster's Docker volumes that have a label.
func (e *Client) ListVolumes(ctx context.Context, label string) ([]*enginevolume.Volume, error) {
	// The engine asks every volume plugin, which may be slow.
	ctx, endCall := BeginCall(ctx, ChangeTimeout, "list volumes")
	list, err := e.API().VolumeList(ctx, enginevolume.ListOptions{Filters: e.LabelFilter(label)})
	return list.Volumes, endCall(err)
}
