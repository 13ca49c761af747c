// Package kubeconfig maintains the kubeconfig that users on a server's machine use to reach the API, and makes
// those of other people. Start at File.Keep.
package kubeconfig

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"

	"github.com/mainstay-cluster/mainstay/durable"
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/server/pki"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const (
	// renewEvery is how often the file gets a new certificate, long before the old one expires.
	renewEvery = 24 * time.Hour
	// retryAfter is the pause after the file could not be written.
	retryAfter = 10 * time.Second
)

// AuthorityFile is the file next to the kubeconfig that holds the cluster's CA certificates. It is for programs that
// cannot read a kubeconfig, such as git.
const AuthorityFile = "ca.crt"

// File is the kubeconfig in a server's data directory.
type File struct {
	DataDir   string
	API       string // host:port at which this machine reaches the API
	Authority *pki.Authority
	Store     *state.Store
	Log       *slog.Logger

	writing sync.Mutex // Keep and a change of the CA may write at the same time
}

func (f *File) path() string { return filepath.Join(f.DataDir, "kubeconfig") }

// AuthorityPath returns the path of AuthorityFile.
func (f *File) AuthorityPath() string { return filepath.Join(f.DataDir, AuthorityFile) }

// Keep writes the file now, whenever servers come or go, and every day, until ctx ends. If it cannot be written,
// because the disk is full for example, the server runs without it.
func (f *File) Keep(ctx context.Context) error {
	for logged := false; ctx.Err() == nil; {
		known := tables.ServerAddresses(f.Store.View())
		next := renewEvery
		if err := f.Write(); err != nil {
			next = retryAfter
			f.Log.Warn("the kubeconfig is not up to date: trying again", "err", err, "in", next)
		} else if !logged {
			f.Log.Info("the API answers", "address", f.API, "kubeconfig", f.path())
			logged = true
		}
		others := func(r state.Reader) bool { return !slices.Equal(tables.ServerAddresses(r), known) }
		if err := f.Store.AwaitFor(ctx, next, others); err != nil {
			return nil
		}
	}
	return nil
}

// Write replaces the file atomically. Safe for concurrent use.
func (f *File) Write() error {
	f.writing.Lock()
	defer f.writing.Unlock()
	cert, key, err := f.Authority.Issue(pki.Identity{Name: "viewer", Group: pki.GroupViewers})
	if err != nil {
		return err
	}
	credentials := &clientcmdapi.AuthInfo{ClientCertificateData: cert, ClientKeyData: key}
	content, err := f.encode(f.API, clientcmdapi.Context{AuthInfo: "viewer"}, credentials)
	if err != nil {
		return err
	}
	err = errors.Join(
		durable.ReplaceFile(f.path(), content),
		durable.ReplaceFile(f.AuthorityPath(), f.Authority.TrustPEM()))
	if err != nil {
		return fmt.Errorf("write kubeconfig: %w", err)
	}
	return nil
}

// ForUser returns a kubeconfig for a person's token. Its current context is the server at address. namespace may be "".
func (f *File) ForUser(address, name, namespace, token string) ([]byte, error) {
	user := clientcmdapi.Context{AuthInfo: name, Namespace: namespace}
	return f.encode(address, user, &clientcmdapi.AuthInfo{Token: token})
}

// encode returns a kubeconfig whose current context is the server at address. It also has a context for every server,
// with the address at which other machines reach it. kubectl uses one context at a time; our own commands try them all.
func (f *File) encode(address string, user clientcmdapi.Context, credentials *clientcmdapi.AuthInfo) ([]byte, error) {
	config := clientcmdapi.NewConfig()
	config.AuthInfos[user.AuthInfo] = credentials
	add := func(name, address string) {
		config.Clusters[name] = f.cluster(address)
		config.Contexts[name] = &clientcmdapi.Context{Cluster: name, AuthInfo: user.AuthInfo, Namespace: user.Namespace}
	}
	config.CurrentContext = "mainstay"
	add(config.CurrentContext, address)
	for member := range state.List[*object.Server](f.Store.View(), "") {
		if !member.Spec.Pending {
			add("mainstay-"+member.Name, member.Spec.Address)
		}
	}
	content, err := clientcmd.Write(*config)
	if err != nil {
		return nil, fmt.Errorf("encode kubeconfig: %w", err)
	}
	return content, nil
}

// cluster returns the entry for the server at address.
func (f *File) cluster(address string) *clientcmdapi.Cluster {
	return &clientcmdapi.Cluster{Server: "https://" + address, CertificateAuthorityData: f.Authority.TrustPEM()}
}
