package convert

import "context"

// addMounts converts volumes, secrets and configs.
func (c *converter) addMounts(ctx context.Context) error { return nil }
