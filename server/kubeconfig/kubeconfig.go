// Package kubeconfig maintains the kubeconfig that users on a server's machine use to reach the API, and creates
// kubeconfigs for other users. Start at File.Run.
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

	"github.com/mainstay-cluster/mainstay/internal/atomicfile"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/pki"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const (
	// renewInterval is how often the file gets a new certificate, long before the old one expires.
	renewInterval = 24 * time.Hour
	// retryAfter is the retry delay after the file could not be written.
	retryAfter = 10 * time.Second
)

// CAFile is the file next to the kubeconfig that holds the cluster's CA certificates. It is for programs that
// cannot read a kubeconfig, such as git.
const CAFile = "ca.crt"

// File is the kubeconfig in a server's data directory.
type File struct {
	DataDir string
	API     string // host:port at which this machine reaches the API
	CA      *pki.CA
	Store   *state.Store
	Log     *slog.Logger

	writing sync.Mutex // Run and a CA rotation may write concurrently
}

func (f *File) path() string { return filepath.Join(f.DataDir, "kubeconfig") }

// CAPath returns the path of CAFile.
func (f *File) CAPath() string { return filepath.Join(f.DataDir, CAFile) }

// Run writes the file now, whenever a server joins or is removed, and every day, until ctx is done. If a write fails,
// for example on a full disk, the server keeps running and Run retries.
func (f *File) Run(ctx context.Context) error {
	for logged := false; ctx.Err() == nil; {
		addresses := tables.ServerAddresses(f.Store.View())
		next := renewInterval
		if err := f.Write(); err != nil {
			next = retryAfter
			f.Log.Warn("cannot update the kubeconfig; retrying", "err", err, "in", next)
		} else if !logged {
			f.Log.Info("serving the API", "address", f.API, "kubeconfig", f.path())
			logged = true
		}
		serversChanged := func(r state.Reader) bool { return !slices.Equal(tables.ServerAddresses(r), addresses) }
		if err := f.Store.AwaitFor(ctx, next, serversChanged); err != nil {
			return nil
		}
	}
	return nil
}

// Write replaces the file atomically. Safe for concurrent use.
func (f *File) Write() error {
	f.writing.Lock()
	defer f.writing.Unlock()
	cert, key, err := f.CA.Issue(pki.Identity{Name: "viewer", Group: pki.GroupViewers})
	if err != nil {
		return err
	}
	credentials := &clientcmdapi.AuthInfo{ClientCertificateData: cert, ClientKeyData: key}
	content, err := f.encode(f.API, clientcmdapi.Context{AuthInfo: "viewer"}, credentials)
	if err != nil {
		return err
	}
	err = errors.Join(
		atomicfile.ReplaceFile(f.path(), content),
		atomicfile.ReplaceFile(f.CAPath(), f.CA.TrustPEM()))
	if err != nil {
		return fmt.Errorf("write kubeconfig: %w", err)
	}
	return nil
}

// ForUser returns a kubeconfig for a user's token. Its current context is the server at address. namespace may be "".
func (f *File) ForUser(address, name, namespace, token string) ([]byte, error) {
	user := clientcmdapi.Context{AuthInfo: name, Namespace: namespace}
	return f.encode(address, user, &clientcmdapi.AuthInfo{Token: token})
}

// encode returns a kubeconfig whose current context is the server at address. The kubeconfig also has a context for
// every server, with that server's advertised address. kubectl uses one context at a time; our own commands try them
// all.
func (f *File) encode(address string, user clientcmdapi.Context, credentials *clientcmdapi.AuthInfo) ([]byte, error) {
	config := clientcmdapi.NewConfig()
	config.AuthInfos[user.AuthInfo] = credentials
	trusted := f.CA.TrustPEM()
	add := func(name, address string) {
		config.Clusters[name] = &clientcmdapi.Cluster{Server: "https://" + address, CertificateAuthorityData: trusted}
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
