//go:build !linux

package main

import "github.com/spf13/cobra"

// managementCommands returns stubs: servers and nodes run only on Linux.
func managementCommands() []*cobra.Command { return linuxOnlyStubs() }

func backupNowCommand() *cobra.Command { return linuxOnlyStub("now", "Back up a volume now") }
