package cli

import (
	"bytes"
	"fmt"
	"maps"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"github.com/spf13/cobra"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"

	"github.com/mainstay-cluster/mainstay/internal/composeview"
)

// DefaultDataDir returns the default data directory: /var/lib/mainstay for root, and otherwise $XDG_DATA_HOME/mainstay
// or ~/.local/share/mainstay.
func DefaultDataDir() string {
	if os.Geteuid() == 0 {
		return rootDataDir
	}
	if dir := os.Getenv("XDG_DATA_HOME"); filepath.IsAbs(dir) {
		return filepath.Join(dir, "mainstay")
	}
	home, err := os.UserHomeDir()
	if err != nil {
		return filepath.Join(os.TempDir(), fmt.Sprintf("mainstay-%d", os.Geteuid()))
	}
	return filepath.Join(home, ".local", "share", "mainstay")
}

// connection holds the flags that select a command's cluster and namespace.
type connection struct {
	kubeconfig    string
	namespace     string
	allNamespaces bool

	printNote func(text string) // prints a note to stderr, at most once: some commands connect twice
}

func (c *connection) addFlags(cmd *cobra.Command) {
	const usage = "kubeconfig `FILE` (default: $MAINSTAY_KUBECONFIG, then <data-dir>/kubeconfig, then $KUBECONFIG; " +
		"on macOS and Windows also ~/.kube/config)"
	cmd.Flags().StringVar(&c.kubeconfig, "kubeconfig", "", usage)
	var once sync.Once
	c.printNote = func(text string) { once.Do(func() { fmt.Fprintln(cmd.ErrOrStderr(), "Note:", text) }) }
}

func (c *connection) addNamespace(cmd *cobra.Command) {
	const usage = "`NAMESPACE` to use (default: the kubeconfig's, or \"default\")"
	cmd.Flags().StringVarP(&c.namespace, "namespace", "n", "", usage)
}

// open returns a client for the cluster of the kubeconfig. It does not contact the server yet.
func (c *connection) open() (*client, error) {
	found, err := c.findKubeconfig()
	if err != nil {
		return nil, err
	}
	overrides := &clientcmd.ConfigOverrides{}
	overrides.Context.Namespace = composeview.NameOf(c.namespace)
	loader := clientcmd.NewDefaultClientConfig(*found.Config, overrides)
	config, err := loader.ClientConfig()
	if clientcmd.IsEmptyConfig(err) {
		const text = "kubeconfig %s defines no cluster: use a server's <data-dir>/kubeconfig"
		return nil, explain(err, text, found.name)
	}
	if err != nil {
		return nil, fmt.Errorf("kubeconfig %s: %w", found.name, err)
	}
	namespace, _, err := loader.Namespace()
	if err != nil {
		return nil, fmt.Errorf("kubeconfig %s: %w", found.name, err)
	}
	opened, err := newClient(config, found.name, namespace, otherServers(found.Config, config)...)
	if err == nil && found.isKubectlConfig {
		opened.unverified.Store(true)
	}
	return opened, err
}

// otherServers returns the addresses of the cluster's other servers. A kubeconfig has a cluster entry for each server,
// all with the same CA.
func otherServers(file *clientcmdapi.Config, current *rest.Config) (others []string) {
	for _, name := range slices.Sorted(maps.Keys(file.Clusters)) {
		c := file.Clusters[name]
		sameCA := len(c.CertificateAuthorityData) > 0 && bytes.Equal(c.CertificateAuthorityData, current.CAData)
		if sameCA && c.Server != current.Host && !slices.Contains(others, c.Server) {
			others = append(others, c.Server)
		}
	}
	return others
}

func newClient(config *rest.Config, path, namespace string, others ...string) (*client, error) {
	if len(others) > 0 {
		config.Dial = (&net.Dialer{Timeout: connectTimeout}).DialContext
	}
	config.UserAgent = "mainstay"
	config.QPS = -1 // no rate limit: an interactive command does not need it
	httpClient, err := rest.HTTPClientFor(config)
	if err != nil {
		return nil, fmt.Errorf("kubeconfig %s has no usable credentials (%w): "+
			"use a server's <data-dir>/kubeconfig", path, err)
	}
	base, _, err := rest.DefaultServerUrlFor(config)
	if err != nil {
		return nil, fmt.Errorf("kubeconfig %s: %w", path, err)
	}
	c := &client{
		httpClient: httpClient,
		config:     config,
		servers:    []*url.URL{base},
		kubeconfig: path,
		namespace:  namespace,
	}
	for _, other := range others {
		serverURL, err := url.Parse(other)
		if err != nil {
			return nil, fmt.Errorf("kubeconfig %s: server %q: %w", path, other, err)
		}
		c.servers = append(c.servers, serverURL)
	}
	return c, nil
}

// addAllNamespaces adds --all-namespaces to a command that lists what, such as "events".
func (c *connection) addAllNamespaces(cmd *cobra.Command, what string) {
	cmd.Flags().BoolVarP(&c.allNamespaces, "all-namespaces", "A", false, "show "+what+" in all namespaces")
}

// namespaceFor returns the namespace to list with a client that open has returned, or "" for all of them.
func (c *connection) namespaceFor(opened *client) string {
	if c.allNamespaces {
		return ""
	}
	return opened.namespace
}
