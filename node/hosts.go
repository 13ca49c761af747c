package node

import (
	"context"

	"github.com/mainstay-cluster/mainstay/ingress"
	"github.com/mainstay-cluster/mainstay/node/link"
	"github.com/mainstay-cluster/mainstay/node/routing"
)

// secretsOfHosts returns a Router that tracks which Secrets the cluster's Hosts need and requests them.
func (a *agent) secretsOfHosts() routing.Router {
	apply := func(_ context.Context, n *link.Network, changed link.NetworkChange) error {
		if !changed.Whole && len(changed.Hosts) == 0 {
			return nil
		}
		var secrets []ingress.Secret
		for _, host := range n.Hosts {
			secrets = append(secrets, host.Secrets()...)
		}
		a.tools.files.Serve(secrets)
		return nil
	}
	return routing.Router{Name: "secrets of hosts", Apply: apply}
}
