package docker

import (
	"context"
	"errors"
	"net/netip"
	"slices"

	"github.com/docker/docker/api/types/container"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/node/docker/engine"
	"github.com/mainstay-cluster/mainstay/node/docker/helper"
)

// PrepareSandbox implements runtime.Engine.
func (sm *sandboxManager) PrepareSandbox(ctx context.Context, p *corev1.Pod) error {
	defer sm.locks.Lock(string(p.UID))()
	if _, gpus := gpuSpans(p); gpus > 0 || sm.engine.Cache.HasPod(p.UID) {
		return nil
	}
	config, hostConfig, err := sm.sandboxConfig(p)
	if err != nil {
		return err
	}
	engine.MarkPrepared(config, settingsHash(*config, hostConfig))
	id, existing, err := sm.createFromPauseImage(ctx, p, *config, hostConfig)
	if err != nil || existing != nil {
		return err
	}
	defer sm.engine.Cache.MarkStarting(id)()
	return sm.engine.StartContainerByID(ctx, id)
}

// settingsHash is the same for two sandboxes if one can take the place of the other.
func settingsHash(config container.Config, hostConfig *container.HostConfig) string {
	gpus := config.Labels[engine.LabelGPUs]
	config.Labels = nil
	return helper.SHA256Hex([]byte(engine.JSONLabel([]any{config, hostConfig, gpus})))
}

// createOrTakeSpare returns the ID of a Pod's spare sandbox if that suits it. Otherwise it creates another.
func (sm *sandboxManager) createOrTakeSpare(
	ctx context.Context, p *corev1.Pod, config *container.Config, hostConfig *container.HostConfig,
) (string, error) {
	id, existing, err := sm.findOrCreateSandbox(ctx, p, config, hostConfig)
	if existing == nil || existing.Config.Labels[engine.LabelPrepared] == "" {
		return id, err
	}
	isUntouched := existing.State.Status == container.StateRunning && hasOwnNetwork(describeContainer(*existing))
	if isUntouched && existing.Config.Labels[engine.LabelPrepared] == settingsHash(*config, hostConfig) {
		sm.engine.AssignPrepared(id, config)
		return id, nil
	}
	if err := sm.engine.ForceRemove(ctx, id); err != nil {
		return "", err
	}
	id, _, err = sm.createFromPauseImage(ctx, p, *config, hostConfig)
	return id, err
}

// findOrCreateSandbox is like createFromPauseImage, but first looks for a sandbox if the Pod may have one. The engine
// needs much longer to refuse a name than to inspect a container.
func (sm *sandboxManager) findOrCreateSandbox(
	ctx context.Context, p *corev1.Pod, config *container.Config, hostConfig *container.HostConfig,
) (id string, existing *container.InspectResponse, err error) {
	if sm.engine.Cache.HasPod(p.UID) {
		existing, err := sm.engine.Adopt(ctx, engine.ContainerName(p, engine.SandboxName, 0), config, hostConfig)
		if err != nil {
			return "", nil, err
		}
		if existing != nil {
			return existing.ID, existing, nil
		}
	}
	return sm.createFromPauseImage(ctx, p, *config, hostConfig)
}

// isSpare reports whether a listed container is a prepared sandbox that no Pod has taken.
func isSpare(c *container.Summary, stored engine.StoredSpec, addresses map[string]netip.Addr) bool {
	return stored.Pod != nil && engine.LacksManifest(c, stored.Pod) && !addresses[c.ID].IsValid()
}

// RemoveSpareSandboxes implements runtime.Engine.
func (sm *sandboxManager) RemoveSpareSandboxes(ctx context.Context, keep []types.UID) error {
	list, err := sm.engine.List(ctx, engine.LabelPrepared)
	for _, c := range list {
		uid := types.UID(c.Labels[engine.LabelUID])
		if taken, _ := sm.engine.Cache.Sandbox(uid); taken == "" && !slices.Contains(keep, uid) {
			err = errors.Join(err, sm.removeIfSpare(ctx, uid))
		}
	}
	return err
}

func (sm *sandboxManager) removeIfSpare(ctx context.Context, uid types.UID) error {
	defer sm.locks.Lock(string(uid))()
	list, err := sm.engine.List(ctx, engine.LabelUID+"="+string(uid))
	if err != nil || len(list) != 1 {
		return err
	}
	specs, err := sm.engine.StoredSpecs(ctx, list)
	if err != nil {
		return err
	}
	addresses, err := sm.network.sandboxAddresses()
	if err != nil || !isSpare(&list[0], specs[list[0].ID], addresses) {
		return err
	}
	return sm.engine.ForceRemove(ctx, list[0].ID)
}
