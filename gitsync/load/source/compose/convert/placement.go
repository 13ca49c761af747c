package convert

// addPlacement keeps a project on its node.
func (c *converter) addPlacement() {}
