// Package version implements `version`, and knows what this binary was built from.
package version

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"runtime"
	"runtime/debug"
	"strings"

	"github.com/spf13/cobra"
	k8sversion "k8s.io/apimachinery/pkg/version"

	"github.com/mainstay-cluster/mainstay/cli/client"
	"github.com/mainstay-cluster/mainstay/cli/command"
	"github.com/mainstay-cluster/mainstay/cli/output"
	"github.com/mainstay-cluster/mainstay/internal/display"
)

// versionOptions are the flags of `version`.
type versionOptions struct {
	client.Connection
	output *output.Flag
}

func Command() *cobra.Command {
	o := &versionOptions{}
	cmd := &cobra.Command{
		Use:   "version",
		Short: "Print the client and server versions",
		Long:  `Print the client version and, if a cluster is reachable, the server version.`,
		Example: `  mainstay version
  mainstay version -o json`,
		Args: command.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return o.run(cmd) },
	}
	o.AddFlags(cmd)
	o.output = output.AddFlag(cmd)
	return cmd
}

// Versions is the output of `version -o json`, which is stable.
type Versions struct {
	Client BuildInfo  `json:"client"`
	Server *BuildInfo `json:"server,omitempty"`
}

// BuildInfo says what a binary was built from.
type BuildInfo struct {
	Version  string `json:"version"`          // Mainstay version; a server's includes its Kubernetes API version
	Commit   string `json:"commit,omitempty"` // commit in Mainstay's source repository
	Go       string `json:"go"`
	Platform string `json:"platform"`
}

// Build returns what this binary was built from. Version is the release tag or, without a tag, the abbreviated commit.
// It is "(devel)" if Go recorded neither.
func Build() BuildInfo {
	b := BuildInfo{
		Version:  "(devel)",
		Go:       runtime.Version(),
		Platform: runtime.GOOS + "/" + runtime.GOARCH,
	}
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return b
	}
	if info.Main.Version != "" {
		b.Version = versionName(info.Main.Version)
	}
	if m := pseudoVersionPattern.FindStringSubmatch(info.Main.Version); m != nil {
		b.Commit = m[1] // `go install` records no more than this
	}
	for _, s := range info.Settings {
		if s.Key == "vcs.revision" {
			b.Commit = s.Value
		}
	}
	return b
}

// pseudoVersionPattern matches the end of a Go pseudo-version: the commit's time, its hash and,
// if files were changed, +dirty.
var pseudoVersionPattern = regexp.MustCompile(`[-.][0-9]{14}-([0-9a-f]{12})(\+dirty)?$`)

// versionName returns a release's tag unchanged, and shortens a pseudo-version to its commit hash. A full
// pseudo-version is too long for the tables of nodes and servers.
func versionName(module string) string {
	if m := pseudoVersionPattern.FindStringSubmatch(module); m != nil {
		return display.ShortCommit(m[1]) + m[2]
	}
	return module
}

func (o *versionOptions) run(cmd *cobra.Command) error {
	v := Versions{Client: Build()}
	server, serverErr := o.server(cmd.Context())
	v.Server = server
	if o.output.IsStructured() {
		return o.output.Encode(cmd.OutOrStdout(), v)
	}
	rows := [][]output.Cell{versionRow("Client", v.Client)}
	if server != nil {
		rows = append(rows, versionRow("Server", *server))
	}
	if err := output.WriteGrid(cmd.OutOrStdout(), "", rows); err != nil {
		return err
	}
	if serverErr != nil && o.Kubeconfig != "" {
		return serverErr // the user passed --kubeconfig, so the server's version is expected
	}
	return nil
}

func versionRow(component string, b BuildInfo) []output.Cell {
	version := b.Version
	if b.Commit != "" && !strings.HasPrefix(version, display.ShortCommit(b.Commit)) {
		version += " (" + display.ShortCommit(b.Commit) + ")"
	}
	return output.PlainCells(component, version, b.Go, b.Platform)
}

// server returns what the server was built from.
func (o *versionOptions) server(ctx context.Context) (*BuildInfo, error) {
	c, err := o.Open()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeoutCause(ctx, client.VersionTimeout, errors.New("the server did not respond"))
	defer cancel()
	var response k8sversion.Info
	if err := c.Get(ctx, client.Request{Path: "/version"}, &response); err != nil {
		return nil, fmt.Errorf("get the server version: %w", err)
	}
	return &BuildInfo{
		Version:  response.GitVersion,
		Commit:   response.GitCommit,
		Go:       response.GoVersion,
		Platform: response.Platform,
	}, nil
}
