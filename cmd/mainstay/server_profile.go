//go:build linux

package main

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/mainstay-cluster/mainstay/cli/command"
	"github.com/mainstay-cluster/mainstay/server/admin"
)

// profileOptions holds the flags of `server profile`.
type profileOptions struct {
	client   admin.Client
	name     string
	duration time.Duration
}

func serverProfileCommand() *cobra.Command {
	var o profileOptions
	cmd := &cobra.Command{
		Use:   "profile FILE",
		Short: "Save a CPU, memory or goroutine profile of the server",
		Long: `Save a profile of the running server to FILE, for "go tool pprof" or a bug report. It holds the
names of functions and counts, and no data of the cluster.

  cpu         where the server spends CPU time during --duration
  heap        the memory that is in use
  allocs      all memory that was allocated since the server started
  goroutine   the stacks of all goroutines

Run this command on a server, as root or as the user that the server runs as.`,
		Example: `  mainstay server profile cpu.pprof --duration 10s
  mainstay server profile heap.pprof --type heap`,
		Args: command.OneArg("a profile FILE"),
		RunE: func(cmd *cobra.Command, args []string) error { return o.run(cmd, args[0]) },
	}
	f := cmd.Flags()
	f.StringVar(&o.name, "type", admin.ProfileCPU, "`TYPE` of the profile: "+strings.Join(admin.Profiles(), ", "))
	f.DurationVar(&o.duration, "duration", 30*time.Second, "`DURATION` of a CPU profile")
	addAdminFlags(f, &o.client)
	return cmd
}

func (o *profileOptions) run(cmd *cobra.Command, path string) error {
	switch {
	case !slices.Contains(admin.Profiles(), o.name):
		return fmt.Errorf("--type must be one of %s", strings.Join(admin.Profiles(), ", "))
	case o.duration <= 0:
		return fmt.Errorf("--duration must be positive, not %s", o.duration)
	case o.name != admin.ProfileCPU && cmd.Flags().Changed("duration"):
		return fmt.Errorf("--duration applies only to --type %s", admin.ProfileCPU)
	}
	profile, err := o.client.Profile(cmd.Context(), o.name, o.duration)
	if err != nil {
		return err
	}
	if err := os.WriteFile(path, profile, 0o600); err != nil {
		return fmt.Errorf("save the profile: %w", err)
	}
	fmt.Fprintf(cmd.OutOrStdout(), "saved the %s profile to %s; read it with `go tool pprof`\n", o.name, path)
	return nil
}
