package client

import (
	"context"

	"github.com/mainstay-cluster/mainstay/health/quorum"
)

// Servers asks one server for the list of all servers. The request needs no quorum. The list is empty if the server is
// too old to have the endpoint.
func Servers(ctx context.Context, c *Client) (list []quorum.Member, err error) {
	err = c.Get(ctx, Request{Path: "/mainstay/v1/servers"}, &list)
	if IsNotFound(err) {
		return nil, nil
	}
	return list, err
}
