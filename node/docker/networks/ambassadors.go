package networks

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"strconv"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/network"

	"github.com/mainstay-cluster/mainstay/node/docker/engine"
	"github.com/mainstay-cluster/mainstay/node/network/ambassador"
)

const (
	// labelAmbassador holds an ambassadorLabel as JSON. It is empty for a placeholder.
	labelAmbassador = "mainstay.dev/ambassador"
	// maxPlaceholders bounds the delay of a start. Each takes about half a second, and the memory of a shim.
	maxPlaceholders = 32
)

// ambassadorLabel is what an ambassador was created for.
type ambassadorLabel struct {
	ambassador.Key
	Names  []string   `json:"names"`
	Static netip.Addr `json:"static,omitzero"`
}

func labelFor(key ambassador.Key, spec *ambassador.Spec) string {
	text, _ := json.Marshal(ambassadorLabel{key, spec.Names, spec.Static}) // it holds only text
	return string(text)
}

// keyIn returns the zero Key for a placeholder.
func keyIn(label string) ambassador.Key {
	var parsed ambassadorLabel
	_ = json.Unmarshal([]byte(label), &parsed)
	return parsed.Key
}

// ambassadorName is unique on an engine that several clusters share. Docker resolves it too, so it has no dots.
func (as *ambassadorSync) ambassadorName(key ambassador.Key) string {
	hash := sha256.Sum256(fmt.Appendf(nil, "%s %q", as.engine.Cluster, key))
	return fmt.Sprintf("ms_ambassador_%s_%x", key.Namespace, hash[:4])
}

// startAmbassador starts an ambassador. If it has no static address, it gets former where that is possible.
func (as *ambassadorSync) startAmbassador(
	ctx context.Context, key ambassador.Key, spec *ambassador.Spec, on *dockerNetwork, former netip.Addr,
) (id string, err error) {
	name, label := as.ambassadorName(key), labelFor(key, spec)
	endpoint := network.EndpointSettings{Aliases: spec.Names}
	if spec.Static.IsValid() || on.isFree(former) {
		static := endpoint
		static.IPAMConfig = &network.EndpointIPAMConfig{IPv4Address: cmp.Or(spec.Static, former).String()}
		id, err = as.startOnNetwork(ctx, name, label, key.Network, static)
		if err == nil || spec.Static.IsValid() {
			return id, err
		}
	}
	// The engine chooses the lowest free address.
	for i := range on.countFreeBelow(former, maxPlaceholders) {
		id, err := as.startOnNetwork(ctx, name+"_"+strconv.Itoa(i), "", key.Network, network.EndpointSettings{})
		if err != nil {
			break
		}
		defer func() { _ = as.helpers.Discard(ctx, id) }() // otherwise the next sync removes it
	}
	return as.startOnNetwork(ctx, name, label, key.Network, endpoint)
}

func (as *ambassadorSync) startOnNetwork(
	ctx context.Context, name, label, networkName string, endpoint network.EndpointSettings,
) (id string, err error) {
	if err := as.helpers.RemoveNamed(ctx, name); err != nil {
		return "", err
	}
	labels := map[string]string{
		engine.LabelCluster: as.engine.Cluster,
		engine.LabelHelper:  name,
		labelAmbassador:     label,
	}
	hostConfig := &container.HostConfig{
		NetworkMode:    container.NetworkMode(networkName),
		RestartPolicy:  container.RestartPolicy{Name: container.RestartPolicyAlways},
		ReadonlyRootfs: true,
		CapDrop:        []string{"ALL"},
		LogConfig:      container.LogConfig{Type: "none"},
		Sysctls:        map[string]string{"net.ipv4.ip_forward": "1"},
	}
	networks := &network.NetworkingConfig{EndpointsConfig: map[string]*network.EndpointSettings{networkName: &endpoint}}
	err = as.helpers.Pause.Use(ctx, func(imageID string) error {
		ctx, cancel := engine.WithTimeout(ctx, engine.ChangeTimeout, "create container "+name)
		defer cancel()
		config := &container.Config{Image: imageID, Labels: labels}
		created, err := as.engine.API().ContainerCreate(ctx, config, hostConfig, networks, nil, name)
		id = created.ID
		return engine.CauseOr(ctx, err)
	})
	if err != nil {
		return "", err
	}
	if err := as.engine.StartContainerByID(ctx, id); err != nil {
		return "", errors.Join(err, as.helpers.Discard(ctx, id))
	}
	return id, nil
}
