package node

import (
	"context"

	"github.com/mainstay-cluster/mainstay/internal/ingress"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/node/network/routing"
)

// hostSecretsSubscriber tracks which Secrets the cluster's ingress hosts need, and requests them.
func (a *agent) hostSecretsSubscriber() routing.Subscriber {
	apply := func(_ context.Context, n *nodeproto.Network, changed nodeproto.NetworkChange) error {
		if !changed.Full && len(changed.Hosts) == 0 {
			return nil
		}
		var secrets []ingress.Secret
		for _, host := range n.Hosts {
			secrets = append(secrets, host.Secrets()...)
		}
		a.deps.files.SetRouterSecrets(secrets)
		return nil
	}
	return routing.Subscriber{Name: "secrets of hosts", Apply: apply}
}
