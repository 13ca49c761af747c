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
	"time"

	"github.com/spf13/cobra"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"
)

// DefaultDataDir returns where a cluster on this machine keeps its data by default: /var/lib/mainstay for root, else
// $XDG_DATA_HOME/mainstay or ~/.local/share/mainstay.
func DefaultDataDir() string {
	if os.Geteuid() == 0 {
		return rootsDataDir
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

// connection holds the flags that say which cluster and namespace a command is about.
type connection struct {
	kubeconfig string
	namespace  string

	note func(text string) // prints a remark on stderr, but only the first: some commands connect twice
}

func (c *connection) addFlags(cmd *cobra.Command) {
	const usage = "`FILE` that says where the cluster is " +
		"(default $MAINSTAY_KUBECONFIG, then kubeconfig in the data directory, then $KUBECONFIG)"
	cmd.Flags().StringVar(&c.kubeconfig, "kubeconfig", "", usage)
	var once sync.Once
	c.note = func(text string) { once.Do(func() { fmt.Fprintln(cmd.ErrOrStderr(), "Note:", text) }) }
}

func (c *connection) addNamespace(cmd *cobra.Command) {
	const usage = `namespace (default the kubeconfig's, else "default")`
	cmd.Flags().StringVarP(&c.namespace, "namespace", "n", "", usage)
}

// open returns a client for the cluster of the kubeconfig. It does not contact the server yet.
func (c *connection) open() (*client, error) {
	found, err := c.findKubeconfig()
	if err != nil {
		return nil, err
	}
	overrides := &clientcmd.ConfigOverrides{}
	overrides.Context.Namespace = c.namespace
	loader := clientcmd.NewDefaultClientConfig(*found.Config, overrides)
	config, err := loader.ClientConfig()
	if clientcmd.IsEmptyConfig(err) {
		text := "kubeconfig %s names no cluster: use the one that a server wrote to <data-dir>/kubeconfig"
		return nil, advice{fmt.Sprintf(text, found.name), err}
	}
	if err != nil {
		return nil, fmt.Errorf("kubeconfig %s: %w", found.name, err)
	}
	namespace, _, err := loader.Namespace()
	if err != nil {
		return nil, fmt.Errorf("kubeconfig %s: %w", found.name, err)
	}
	opened, err := newClient(config, found.name, namespace, otherServers(found.Config, config)...)
	if err == nil && found.forKubectl {
		opened.check = sync.OnceValue(opened.checkMainstay)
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

// connectTimeout limits how long one server may take to accept a connection if there are others to try.
const connectTimeout = 3 * time.Second

func newClient(config *rest.Config, path, namespace string, others ...string) (*client, error) {
	if len(others) > 0 {
		config.Dial = (&net.Dialer{Timeout: connectTimeout}).DialContext
	}
	config.UserAgent = "mainstay"
	config.QPS = -1 // no rate limit: one person at a keyboard does not need it
	web, err := rest.HTTPClientFor(config)
	if err != nil {
		return nil, fmt.Errorf("kubeconfig %s holds no credentials that can be used (%w): "+
			"use the one that a server wrote to <data-dir>/kubeconfig", path, err)
	}
	base, _, err := rest.DefaultServerUrlFor(config)
	if err != nil {
		return nil, fmt.Errorf("kubeconfig %s: %w", path, err)
	}
	c := &client{
		web:        web,
		config:     config,
		servers:    []*url.URL{base},
		kubeconfig: path,
		namespace:  namespace,
	}
	for _, other := range others {
		at, err := url.Parse(other)
		if err != nil {
			return nil, fmt.Errorf("kubeconfig %s: server %q: %w", path, other, err)
		}
		c.servers = append(c.servers, at)
	}
	return c, nil
}
