//go:build linux

package main

import (
	"cmp"
	"errors"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/mainstay-cluster/mainstay/cli/client"
	"github.com/mainstay-cluster/mainstay/cli/command"
	"github.com/mainstay-cluster/mainstay/cli/lint"
	"github.com/mainstay-cluster/mainstay/cli/version"
	"github.com/mainstay-cluster/mainstay/controllers/certificate/dnsprovider"
	"github.com/mainstay-cluster/mainstay/internal/redact"
	"github.com/mainstay-cluster/mainstay/manifest/child"
	"github.com/mainstay-cluster/mainstay/sched/nodepool/provider"
	"github.com/mainstay-cluster/mainstay/server"
)

// gitTokenEnv is the environment variable that holds the repository's token, if --git-token-file is not set.
const gitTokenEnv = "MAINSTAY_GIT_TOKEN"

const upHelp = `Run a complete cluster on this host's Docker Engine, and keep it in sync with a branch of a Git
repository. It requires root, and writes a kubeconfig to <data-dir>/kubeconfig.

Containers keep running when the process stops, and it resumes where it left off when it is
restarted. If its store is lost, it rebuilds the cluster from the repository and adopts the running
containers. The data directory also holds the volumes, so use "mainstay reset" instead of deleting it.

Credentials for https:// are read from --git-token-file or $MAINSTAY_GIT_TOKEN. Credentials for
ssh:// are read from --git-ssh-key, ~/.ssh or the SSH agent, and the host key is always verified
against known_hosts.`

const upExamples = `  # Run a cluster from a local repository
  mainstay up --repo /srv/deploy

  # Run it as a service that starts at boot
  mainstay up --repo /srv/deploy --install

  # Sync one directory of a remote repository
  mainstay up --repo https://git.example.com/ops/deploy.git --branch main --path clusters/prod

  # Allow other hosts to join
  mainstay up --repo git@git.example.com:ops/deploy.git --listen 0.0.0.0:7443

  # Host the repository in the cluster, and push to it
  mainstay up --serve-git`

// upOptions are the flags of `up`. `drill` and `cleanup` take them too, so that all three can read one --config file.
type upOptions struct {
	cfg    server.Config
	logs   logOptions
	nodeIP string
}

// upCommand returns the command that runs a whole cluster on this host.
func upCommand() *cobra.Command {
	var o upOptions
	var cleanup, drill bool
	cmd := &cobra.Command{
		Use:     "up --repo PATH|URL | --serve-git",
		Short:   managementSummaries["up"],
		Long:    upHelp,
		Example: upExamples,
	}
	o.complete(cmd, func() error {
		switch {
		case cleanup && drill:
			return server.CleanupDrill(cmd.Context(), o.cfg)
		case cleanup:
			return server.Cleanup(cmd.Context(), o.cfg)
		case drill:
			return o.drill(cmd)
		}
		if err := o.readInputs(cmd); err != nil {
			return err
		}
		return server.Up(cmd.Context(), o.cfg)
	})
	cmd.Flags().BoolVar(&drill, "drill", false, "the former spelling of `mainstay drill`")
	cmd.Flag("drill").Hidden = true
	addFormerCleanupFlags(cmd.Flags(), &cleanup, &o.cfg.DeleteVolumes)
	return addInstallFlag(cmd)
}

// complete adds the flags to a command, and makes it call run.
func (o *upOptions) complete(cmd *cobra.Command, run func() error) {
	o.cfg.Version, o.cfg.Program = version.Build().Version, child.Self
	cmd.Args = command.NoArgs
	cmd.RunE = func(*cobra.Command, []string) error {
		if err := cmp.Or(o.cfg.Eviction.Validate(), requireRoot()); err != nil {
			return err
		}
		o.cfg.Log = o.logs.logger(os.Stderr)
		return run()
	}
	f, cfg := cmd.Flags(), &o.cfg
	addServerFlags(f, cfg)
	f.StringVar(&cfg.Listen, "listen", "127.0.0.1:7443",
		"`ADDRESS` to serve the API on; use 0.0.0.0:7443 to allow other hosts to join")
	f.StringVar(&cfg.DockerHost, "docker-host", "",
		"`ADDRESS` of the Docker Engine (default: $DOCKER_HOST, or the standard socket)")
	f.StringVar(&cfg.NodeName, "node-name", "", "`NAME` of this node (default: the hostname)")
	f.StringVar(&o.nodeIP, "node-ip", "",
		"`IP` address of this node (default: from --advertise, --listen or the default route)")
	addRegistryConfig(f, &cfg.RegistryConfig)
	addNoPacketCapture(f, &cfg.NoPacketCapture)
	addEvictionFlags(f, &cfg.Eviction)
	addLimitFlags(f, &cfg.Limits)
	o.logs.addFlag(f)
}

// readInputs completes o.cfg with what a running cluster needs.
func (o *upOptions) readInputs(cmd *cobra.Command) (err error) {
	if o.cfg.NodeIP, err = parseNodeIP(o.nodeIP); err != nil {
		return err
	}
	return readCredentials(cmd, &o.cfg)
}

// showOnly hides the other flags of a command.
func showOnly(cmd *cobra.Command, names string) {
	shown := strings.Fields(names)
	cmd.Flags().VisitAll(func(f *pflag.Flag) { f.Hidden = !slices.Contains(shown, f.Name) })
}

// addServerFlags adds the flags that `up` and `server` share.
func addServerFlags(f *pflag.FlagSet, cfg *server.Config) {
	f.StringVar(&cfg.Git.Repo, "repo", "",
		"`URL` of the repository to sync: a path, file://, http(s)://, ssh:// or user@host:path")
	f.BoolVar(&cfg.ServeGit, "serve-git", false,
		"host the repository in the cluster and accept pushes, instead of using --repo")
	f.StringVar(&cfg.Git.Branch, "branch", "", "`BRANCH` to sync (default: the repository's HEAD)")
	f.StringVar(&cfg.Git.Path, "path", "",
		"`DIRECTORY` in the repository that contains the manifests (default: the root)")
	f.DurationVar(&cfg.Git.Poll, "poll", 15*time.Second,
		"polling interval for a remote repository; a local one is watched")
	f.StringVar(&cfg.Git.TokenFile, "git-token-file", "",
		"`FILE` with the token for an http(s):// repository; reread on each use")
	f.StringVar(&cfg.Git.SSHKey, "git-ssh-key", "", "`FILE` with the private key for an ssh:// repository")
	f.StringVar(&cfg.Git.KnownHosts, "git-known-hosts", "",
		"`FILE` with the trusted SSH host keys (default: ~/.ssh/known_hosts)")
	f.StringVar(&cfg.Git.Signers, "signers", "",
		"`FILE` with the SSH or OpenPGP keys that may sign commits; other commits are rejected; reread on each use")
	f.StringVar(&cfg.ForgeToken, "forge-token", "",
		"`FILE` with an API token for the Git host, to set commit statuses and comment on pull requests")
	f.BoolVar(&cfg.AllowPreviews, "allow-previews", false,
		"permit spec.previews, which builds and runs the unreviewed code of pull requests")
	f.StringVar(&cfg.ForgeURL, "forge-url", "",
		"`URL` of the Git host, if it differs from --repo; the token is sent only there")
	f.StringVar(&cfg.ForgeHookSecret, "forge-webhook-secret", "",
		"`FILE` with the secret for the Git host's webhooks to /hooks/forge, which trigger an immediate sync")
	command.AddFlagAlias(f, "forge-webhook-secret", "forge-hook-secret")
	f.StringVar(&cfg.ForgeHookURL, "forge-webhook-url", "",
		"public `URL` at which routers serve that webhook, such as https://hooks.example.com")
	f.StringVar(&cfg.Webhooks, "webhooks", "",
		"`FILE` with webhooks for commits' results and alerts, one per line: \"json URL SECRET\" or \"slack URL\"")
	f.StringSliceVar(&cfg.AlertHosts, "alert-hosts", nil,
		"`HOSTS` that the receivers in mainstay.yaml may use, in the format of --secret-store-hosts")
	f.String("key-file", "",
		"`FILE` with the age key that decrypts Secrets in Git and encrypts the data directory")
	f.StringSliceVar(&cfg.IssuerHosts, "issuer-hosts", nil,
		"internal `HOSTS` that Issuers may use, in the format of --secret-store-hosts")
	f.StringSliceVar(&cfg.DNS01Nameservers, "dns01-nameservers", nil,
		"`ADDRESSES` of the name servers at which DNS-01 solvers look up zones (default: this host's)")
	cfg.NewDNSProviders = dnsprovider.New
	f.Func("node-provider", "`PROGRAM` that creates and deletes the machines of node pools",
		func(name string) (err error) {
			cfg.NodeProvider, err = findNodeProvider(name)
			return err
		})
	f.StringVar(&cfg.DataDir, "data-dir", client.DefaultDataDir(), "`DIRECTORY` in which the server stores its state")
	f.StringVar(&cfg.Advertise, "advertise", "",
		"`HOST:PORT` to advertise to agents, Pods and other servers "+
			"(default: --listen, or this host's address)")
	addOIDCFlags(f, &cfg.OIDC)
	f.StringVar(&cfg.UIURL, "ui-url", "", "public `URL` of the web UI, such as https://ops.example.com")
	lint.AddMinimumFlags(f, &cfg.Minimum)
}

// findNodeProvider returns the provider that --node-provider names, or nil for "".
func findNodeProvider(name string) (provider.Provider, error) {
	if name == "" {
		return nil, nil
	}
	return provider.NewProgram(name)
}

// readCredentials sets the Git token and the key.
func readCredentials(cmd *cobra.Command, cfg *server.Config) (err error) {
	cfg.Git.Token = redact.NewSecret(os.Getenv(gitTokenEnv))
	cfg.Key, err = loadKeyFile(cmd)
	return err
}

func requireRoot() error {
	if os.Geteuid() != 0 {
		return errors.New("this command requires root to set up Pod networking: run it with sudo")
	}
	return nil
}
