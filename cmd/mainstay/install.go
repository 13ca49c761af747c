//go:build linux

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/mainstay-cluster/mainstay/cli/client"
	"github.com/mainstay-cluster/mainstay/cli/command"
	"github.com/mainstay-cluster/mainstay/cli/output"
	"github.com/mainstay-cluster/mainstay/node/daemon"
	"github.com/mainstay-cluster/mainstay/node/docker/engine"
	"github.com/mainstay-cluster/mainstay/packaging/systemd"
	"github.com/mainstay-cluster/mainstay/server/admin"
)

// inheritedVariables are passed on to the service if they are set.
var inheritedVariables = []string{
	gitTokenEnv, "DOCKER_HOST", "SSL_CERT_FILE", "SSL_CERT_DIR",
	"HTTP_PROXY", "HTTPS_PROXY", "NO_PROXY", "http_proxy", "https_proxy", "no_proxy",
}

// addInstallFlag adds --install, with which a command installs itself as a service instead of running.
func addInstallFlag(cmd *cobra.Command) *cobra.Command {
	install := cmd.Flags().Bool("install", false,
		"run this command as a systemd service that starts at boot; use it again to change flags or the binary")
	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if *install {
			return installService(cmd)
		}
		return run(cmd, args)
	}
	return cmd
}

func installService(cmd *cobra.Command) error {
	service, err := serviceOf(cmd, os.Args[1:])
	if err != nil {
		return err
	}
	if os.Geteuid() != 0 {
		return errors.New("--install requires root: run this command with sudo")
	}
	host, err := systemd.ThisHost()
	if err != nil {
		return err
	}
	if f := cmd.Flag("docker-host"); f != nil && (f.Changed || !host.IsInstalled(service)) {
		if err := engine.Ping(cmd.Context(), f.Value.String()); err != nil {
			return fmt.Errorf("the service needs Docker: install or start it, or correct --docker-host: %w", err)
		}
	}
	dataDir := cmd.Flag("data-dir").Value.String()
	if cmd.Name() == "agent" && !host.IsInstalled(service) && daemon.HasJoined(dataDir) {
		// The node has run in the foreground. In the unit's own directory, it would lack its identity and volumes.
		service.Environment[systemd.DataDirVariable] = absolutePath(dataDir)
	}
	fmt.Fprintf(cmd.ErrOrStderr(), "Starting the service %s…\n", service.Unit())
	if dataDir, err = host.Install(cmd.Context(), service); err != nil {
		return err
	}
	if cmd.Name() != "agent" {
		defer warnOfRepository(cmd, dataDir)
	}
	_, err = fmt.Fprintf(cmd.OutOrStdout(), "The service %s runs, and starts at boot.\n"+
		"Its flags are in %s, and `journalctl -u %[1]s` shows its log.\n", service.Unit(), service.FlagsFile())
	return err
}

// warnOfRepository prints a warning if the server in dataDir cannot sync its repository. It may still be empty.
func warnOfRepository(cmd *cobra.Command, dataDir string) {
	var problem string
	connection := client.Connection{Kubeconfig: filepath.Join(dataDir, "kubeconfig")}
	if c, err := connection.Open(); err == nil {
		cluster, _ := client.Cluster(cmd.Context(), c, nil) // a new server has none before it has read the repository
		problem = cluster.Status.Error
	}
	servers, _ := admin.Client{DataDir: dataDir}.Servers(cmd.Context()) // it has just responded
	for _, server := range servers {
		if server.Repository != nil {
			problem = cmp.Or(problem, server.Repository.Error)
		}
	}
	if problem != "" {
		fmt.Fprintln(cmd.ErrOrStderr(), "Warning: the cluster cannot sync its repository:", output.OneLine(problem))
	}
}

// serviceOf returns the service that runs cmd with the flags in args and in the environment.
func serviceOf(cmd *cobra.Command, args []string) (systemd.Service, error) {
	s := systemd.Service{Command: cmd.Name(), Environment: map[string]string{}, IsReady: isServing}
	if cmd.Name() == "agent" {
		s.IsReady = func(_ context.Context, dataDir string) bool { return daemon.HasJoined(dataDir) }
	}
	var err error
	if s.Flags, err = command.GivenFlags(cmd, args); err != nil {
		return s, err
	}
	delete(s.Flags, "install")
	for _, name := range []string{"cleanup", "drill", "delete-volumes"} {
		if s.Flags[name] != nil {
			return s, fmt.Errorf("--install cannot be combined with --%s", name)
		}
	}
	if s.Flags["config"] != nil {
		return s, fmt.Errorf("--install cannot be combined with --config: move that file to %s", s.FlagsFile())
	}
	for name, values := range s.Flags {
		for i, value := range values {
			if isPath(cmd.Flag(name), value) {
				values[i] = absolutePath(value)
			}
		}
		if name == "token" || name == "data-dir" {
			s.Environment[command.EnvironmentName(name)] = values[len(values)-1]
			delete(s.Flags, name)
		}
	}
	for _, name := range inheritedVariables {
		if value := os.Getenv(name); value != "" {
			s.Environment[name] = value
		}
	}
	return s, nil
}

// isPath reports whether the value of a flag names a file of this machine.
func isPath(f *pflag.Flag, value string) bool {
	kind, _ := pflag.UnquoteUsage(f)
	switch {
	case value == "" || f.Name == "path": // --path is in the repository
		return false
	case f.Name == "repo":
		_, err := os.Stat(value)
		return err == nil
	case kind == "PROGRAM":
		return strings.Contains(value, "/")
	}
	return slices.Contains([]string{"FILE", "DIRECTORY", "PATH"}, kind)
}

func absolutePath(path string) string {
	if absolute, err := filepath.Abs(path); err == nil {
		return absolute
	}
	return path
}

func isServing(ctx context.Context, dataDir string) bool {
	_, err := admin.Client{DataDir: dataDir}.Servers(ctx)
	return err == nil
}
