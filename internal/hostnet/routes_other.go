//go:build !linux

package hostnet

// listRoutes returns none, because only Linux hosts become nodes.
func listRoutes(map[int]string) ([]Use, error) { return nil, nil }
