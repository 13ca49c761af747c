package main

import (
	"github.com/spf13/cobra"

	"github.com/mainstay-cluster/mainstay/cli"
	"github.com/mainstay-cluster/mainstay/gitsync/load/kustomize"
)

// self is the path of this running program. It stays valid even after an upgrade has replaced the program's file.
const self = "/proc/self/exe"

// buildCommand builds a large kustomization. Servers run it as a subprocess.
func buildCommand() *cobra.Command {
	return &cobra.Command{
		Use:    kustomize.Command,
		Hidden: true,
		Args:   cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return kustomize.Serve(cmd.InOrStdin(), cmd.OutOrStdout())
		},
	}
}
