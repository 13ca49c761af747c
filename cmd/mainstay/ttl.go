//go:build linux

package main

import (
	"time"

	"github.com/spf13/pflag"

	"github.com/mainstay-cluster/mainstay/cli/command"
)

// addTTL adds --ttl to flags.
func addTTL(flags *pflag.FlagSet, ttl *time.Duration, initial time.Duration, usage string) {
	*ttl = initial
	flags.Var(command.DaysValue(ttl), "ttl", usage)
}
