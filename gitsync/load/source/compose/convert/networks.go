package convert

// addNetworks converts networks, names and ports.
func (c *converter) addNetworks() {}
