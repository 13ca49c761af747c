package build

import (
	"context"
	"errors"

	"github.com/docker/docker/api/types/network"
	"sigs.k8s.io/knftables"

	"github.com/mainstay-cluster/mainstay/node/docker/engine"
	"github.com/mainstay-cluster/mainstay/node/network/iptables"
)

const (
	// masqueradeOption is "false" if the engine was told to write no rules for its default bridge.
	masqueradeOption = "com.docker.network.bridge.enable_ip_masquerade"
	// nativeTable holds the rules of an engine that uses nftables without iptables.
	nativeTable = "docker-bridges"
)

//lint:ignore ST1005 Docker is a name.
var errRulesGone = errors.New("Docker's firewall rules are gone, as after `nft flush ruleset`, " +
	"so builds have no network: run `systemctl restart docker`")

// CheckBridge returns an error if the host's nat table has lost the engine's rules for the default bridge, which builds
// use. Only a start of the engine restores them. It returns nil if it cannot tell.
func (b *Builder) CheckBridge(ctx context.Context, nat iptables.Table) error {
	if len(nat) == 0 || nat.Has(iptables.Docker) {
		return nil
	}
	ctx, cancel := engine.WithTimeout(ctx, engine.ShortTimeout, "inspect the default bridge")
	defer cancel()
	bridge, err := b.engine.API().NetworkInspect(ctx, network.NetworkBridge, network.InspectOptions{})
	if err != nil || bridge.Options[masqueradeOption] != "true" {
		return nil
	}
	native, err := knftables.New(knftables.IPv4Family, nativeTable)
	if err != nil {
		return nil
	}
	if _, err := native.List(ctx, "chains"); !knftables.IsNotFound(err) {
		return nil
	}
	return errRulesGone
}
