package convert

// addRoutes converts the labels of Traefik, and x-mainstay.host.
func (c *converter) addRoutes() {}
