package convert

// addWorkloads adds the workload of each Pod.
func (c *converter) addWorkloads() {}
