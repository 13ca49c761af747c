package client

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
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"

	"github.com/mainstay-cluster/mainstay/cli/command"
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

// Connection holds the flags that select a command's cluster and namespace.
type Connection struct {
	Kubeconfig    string
	dataDir       string
	Namespace     string
	AllNamespaces bool

	printNote func(text string) // prints a note to stderr, at most once: some commands connect twice
}

// AddFlags adds --kubeconfig and --data-dir.
func (c *Connection) AddFlags(cmd *cobra.Command) {
	const usage = "kubeconfig `FILE` (default: $MAINSTAY_KUBECONFIG, then <data-dir>/kubeconfig, then $KUBECONFIG; " +
		"on macOS and Windows also ~/.kube/config)"
	cmd.Flags().StringVar(&c.Kubeconfig, "kubeconfig", "", usage)
	cmd.Flags().StringVar(&c.dataDir, "data-dir", "", "use the kubeconfig in this data `DIRECTORY` of a server")
	command.ReadOnlyFromArgs(cmd.Flags(), "data-dir") // findKubeconfig treats its variable as a mere default
	var once sync.Once
	c.printNote = func(text string) { once.Do(func() { fmt.Fprintln(cmd.ErrOrStderr(), "Note:", text) }) }
}

func (c *Connection) AddNamespace(cmd *cobra.Command) {
	const usage = "`NAMESPACE` to use (default: the kubeconfig's, or \"default\")"
	cmd.Flags().StringVarP(&c.Namespace, "namespace", "n", "", usage)
}

// Open returns a client for the cluster of the kubeconfig. It does not contact the server yet.
func (c *Connection) Open() (*Client, error) {
	found, err := c.findKubeconfig()
	if err != nil {
		return nil, err
	}
	overrides := &clientcmd.ConfigOverrides{}
	overrides.Context.Namespace = composeview.NameOf(c.Namespace)
	loader := clientcmd.NewDefaultClientConfig(*found.Config, overrides)
	config, err := loader.ClientConfig()
	if clientcmd.IsEmptyConfig(err) {
		const text = "kubeconfig %s defines no cluster: use a server's <data-dir>/kubeconfig"
		return nil, command.Explain(err, text, found.name)
	}
	if err != nil {
		return nil, fmt.Errorf("kubeconfig %s: %w", found.name, err)
	}
	namespace, _, err := loader.Namespace()
	if err != nil {
		return nil, fmt.Errorf("kubeconfig %s: %w", found.name, err)
	}
	opened, err := New(config, found.name, namespace, otherServers(found.Config, config)...)
	if err != nil {
		return nil, err
	}
	opened.unverified.Store(found.isKubectlConfig)
	opened.hasNamespaceFlag = c.Namespace != ""
	return opened, nil
}

// ChosenNamespace returns the client's namespace, or "" if it is "default" only because the user has named none.
func (c *Client) ChosenNamespace() string {
	if c.Namespace == metav1.NamespaceDefault && !c.hasNamespaceFlag {
		return ""
	}
	return c.Namespace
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

func New(config *rest.Config, path, namespace string, others ...string) (*Client, error) {
	if len(others) > 0 {
		config.Dial = (&net.Dialer{Timeout: ConnectTimeout}).DialContext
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
	c := &Client{
		httpClient: httpClient,
		config:     config,
		servers:    []*url.URL{base},
		kubeconfig: path,
		Namespace:  namespace,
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

// AddAllNamespaces adds --all-namespaces to a command that lists what, such as "events".
func (c *Connection) AddAllNamespaces(cmd *cobra.Command, what string) {
	cmd.Flags().BoolVarP(&c.AllNamespaces, "all-namespaces", "A", false, "show "+what+" in all namespaces")
}

// NamespaceFor returns the namespace to list with a client that open has returned, or "" for all of them.
func (c *Connection) NamespaceFor(opened *Client) string {
	if c.AllNamespaces {
		return ""
	}
	return opened.Namespace
}
