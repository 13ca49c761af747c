package nodeproto

import "context"

// PathAddress is where an agent asks by which address others see its host.
const PathAddress = "/mainstay/v1/node/address"

// AddressResponse is the response at PathAddress.
type AddressResponse struct {
	// Host is the source address of the request. If that is on the server's own host, it is the name or address that
	// the server advertises.
	Host string `json:"host"`
}

// Address asks by which name or address others see this host.
func (c *Client) Address(ctx context.Context) (AddressResponse, error) {
	return call[AddressResponse](ctx, c, PathAddress, struct{}{}, requestTimeout)
}
