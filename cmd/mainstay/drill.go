//go:build linux

package main

import (
	"fmt"
	"log/slog"

	"github.com/spf13/cobra"

	"github.com/mainstay-cluster/mainstay/cli/command"
	"github.com/mainstay-cluster/mainstay/server"
)

// runDrill runs `mainstay up --drill`. The progress goes to standard error, and the report to standard output.
func runDrill(cmd *cobra.Command, cfg server.Config, logs logOptions) error {
	stderr := cmd.ErrOrStderr()
	if !logs.verbose {
		cfg.Log = slog.New(slog.NewTextHandler(stderr, &slog.HandlerOptions{Level: slog.LevelError}))
	}
	report, err := server.Drill(cmd.Context(), cfg, stderr)
	if report == nil {
		return err
	}
	fmt.Fprintln(stderr)
	report.Print(cmd.OutOrStdout())
	if err != nil && cmd.Context().Err() != nil { // command.Execute prints no error after an interrupt
		fmt.Fprintln(stderr, "error:", err)
	}
	if err == nil && !report.Passed() {
		return command.Negativef("")
	}
	return err
}
