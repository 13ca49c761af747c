package daemon

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/joinclient"
	"github.com/mainstay-cluster/mainstay/internal/jointoken"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/pki"
	"github.com/mainstay-cluster/mainstay/node"
	"github.com/mainstay-cluster/mainstay/node/docker/engine"
)

// loadOrJoin returns this host's node. If the host is not a node yet, it joins the cluster first.
func loadOrJoin(ctx context.Context, cfg Config) (*Node, error) {
	cert, err := pki.OpenNodeCertificate(filepath.Join(cfg.DataDir, identityDir))
	switch {
	case errors.Is(err, fs.ErrNotExist) && cfg.Token.IsZero():
		return nil, fmt.Errorf("this host has not joined a cluster yet (no node identity in %s): "+
			"run `mainstay token create --role agent` on a server, and pass the token with --token", cfg.DataDir)
	case errors.Is(err, fs.ErrNotExist):
		cert, err = joinCluster(ctx, cfg)
	case err == nil && !cfg.Token.IsZero():
		cert, err = rejoin(ctx, cfg, cert)
	}
	if err != nil {
		return nil, err
	}
	if time.Now().After(cert.Expires()) {
		cfg.Log.Error(pki.ExpiredMessage, "expired", cert.Expires())
	}
	cluster, err := os.ReadFile(filepath.Join(cfg.DataDir, clusterFile))
	if err != nil {
		return nil, fmt.Errorf("read the cluster's id: %w", err)
	}
	if !cfg.NodeIP.IsValid() {
		cfg.NodeIP = awaitSourceAddress(ctx, cfg.Servers)
	}
	savedServers, _ := os.ReadFile(filepath.Join(cfg.DataDir, serversFile)) // the file is optional
	return &Node{
		Config:       cfg,
		Name:         cert.Name(),
		Cluster:      strings.TrimSpace(string(cluster)),
		Identity:     cert,
		Listen:       cfg.NodeIP,
		knownServers: strings.Fields(string(savedServers)),
	}, nil
}

// rejoin handles a token given to a host that is already a node. The host joins again if its certificate has expired,
// or if the CA was rotated while the host was offline. Otherwise the token is ignored, because it is usually left over
// on the command line from the first join.
func rejoin(ctx context.Context, cfg Config, cert *pki.NodeCertificate) (*pki.NodeCertificate, error) {
	token, err := jointoken.Parse(cfg.Token.Reveal())
	if err != nil {
		return nil, err
	}
	if time.Now().After(cert.Expires()) {
		return joinCluster(ctx, cfg)
	}
	if cert.Trusts(token.Pin) {
		cfg.Log.Info("this host has already joined; ignoring the token", "node", cert.Name())
		return cert, nil
	}
	j, err := newJoiner(cfg, token)
	if err != nil {
		return nil, err
	}
	newCert, err := j.join(ctx)
	var status apierrors.APIStatus
	switch {
	case err == nil:
		return newCert, nil
	case errors.As(err, &status) && status.Status().Code == http.StatusMisdirectedRequest:
		return nil, joinclient.Explain(err)
	}
	cfg.Log.Warn("keeping this node's identity: "+
		"the token is for an unknown CA and was not used",
		"node", cert.Name(), "err", joinclient.Explain(err))
	return cert, nil
}

// joinCluster joins the cluster of the token. It waits until a server responds, and gives up if a server rejects the
// request.
func joinCluster(ctx context.Context, cfg Config) (cert *pki.NodeCertificate, err error) {
	token, err := jointoken.Parse(cfg.Token.Reveal())
	if err != nil {
		return nil, err
	}
	j, err := newJoiner(cfg, token)
	if err != nil {
		return nil, err
	}
	if isClusterLocked(token.Pin) {
		return nil, errors.New("another agent of the token's cluster is running on this host: " +
			"stop it first (the token was not used)")
	}
	cfg.Log.Info("joining", "node", j.request.Node, "at", cfg.Servers)
	err = joinclient.Retry(ctx, cfg.Log, "agent", func(ctx context.Context) error {
		cert, err = j.join(ctx)
		return err
	})
	return cert, err
}

// joiner is a host that asks to join.
type joiner struct {
	cfg     Config
	client  *nodeproto.Client
	request nodeproto.JoinRequest
	key     []byte
}

func newJoiner(cfg Config, token jointoken.Token) (*joiner, error) {
	name, err := resolveName(cfg.DataDir, cfg.NodeName) // saved only after a server has accepted it
	if err != nil {
		return nil, err
	}
	request, key, err := pki.NewCSR()
	if err != nil {
		return nil, err
	}
	cluster, err := os.ReadFile(filepath.Join(cfg.DataDir, clusterFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read the cluster's id: %w", err)
	}
	return &joiner{
		cfg:    cfg,
		client: joinclient.New(token, cfg.Servers),
		request: nodeproto.JoinRequest{
			Token:   cfg.Token.Reveal(),
			Node:    name,
			Request: string(request),
			Cluster: strings.TrimSpace(string(cluster)),
		},
		key: key,
	}, nil
}

// join makes one attempt to join.
func (j *joiner) join(ctx context.Context) (*pki.NodeCertificate, error) {
	membership, err := j.client.Join(ctx, j.request)
	if err != nil {
		return nil, err
	}
	membership.Cluster = ChooseCluster(ctx, j.cfg, membership.Cluster, membership.AlternativeID)
	return j.saveMembership(membership)
}

// saveMembership saves a server's response. It writes the certificate last, because its presence marks the host as a
// node.
func (j *joiner) saveMembership(membership nodeproto.Membership) (*pki.NodeCertificate, error) {
	if membership.Cluster == "" {
		return nil, errors.New("the server's response has no cluster ID: does it run the same version as this agent?")
	}
	for file, content := range map[string]string{
		nodeFile:    j.request.Node,
		clusterFile: membership.Cluster,
		serversFile: strings.Join(membership.Servers, "\n"),
	} {
		if err := writeStateFile(j.cfg.DataDir, file, content); err != nil {
			return nil, fmt.Errorf("save %s: %w", file, err)
		}
	}
	dir := filepath.Join(j.cfg.DataDir, identityDir)
	cert, err := pki.SaveNodeCertificate(dir, []byte(membership.Certificate), j.key, []byte(membership.CA))
	if err != nil {
		return nil, err
	}
	j.cfg.Log.Info("joined",
		"cluster", membership.Cluster, "node", cert.Name(), "servers", membership.Servers, "expires", cert.Expires())
	return cert, nil
}

const (
	// addressTimeout is how long a starting agent waits for the host's address. DHCP and IPv6's check for duplicates
	// take a few seconds after a boot. Pods must start even without a network (P5).
	addressTimeout      = 15 * time.Second
	addressPollInterval = 200 * time.Millisecond
)

// awaitSourceAddress is like sourceAddressTo, but waits while the host has only its loopback address, unless a server
// is there.
func awaitSourceAddress(ctx context.Context, servers []string) netip.Addr {
	ctx, cancel := context.WithTimeout(ctx, addressTimeout)
	defer cancel()
	address := sourceAddressTo(servers)
	for address.IsLoopback() && !slices.ContainsFunc(servers, isLoopback) && backoff.Sleep(ctx, addressPollInterval) {
		address = sourceAddressTo(servers)
	}
	return address
}

func isLoopback(hostPort string) bool {
	host, _, _ := net.SplitHostPort(hostPort)
	return host == "localhost" || net.ParseIP(host).IsLoopback()
}

// sourceAddressTo returns the local address from which this host reaches the servers. Other hosts cannot use a loopback
// address, so in that case it returns the address of the default route. A host with both families uses IPv4.
func sourceAddressTo(servers []string) netip.Addr {
	if from, ok := node.SourceAddress("udp4", servers...); ok {
		return from
	}
	if from, ok := node.SourceAddress("udp", servers...); ok && !node.HasIPv4() {
		return from
	}
	return node.HostIP()
}

// ChooseCluster returns the cluster id for a host that has saved none: alternative if its engine has containers with
// that id, or else id.
func ChooseCluster(ctx context.Context, cfg Config, id, alternative string) string {
	if alternative == "" || cfg.Open != nil {
		return id
	}
	found, err := engine.HasCluster(ctx, cfg.DockerHost, alternative)
	if err != nil {
		cfg.Log.Debug("cannot look for the containers of an earlier start", "err", err) // the agent reports the engine
	}
	if found {
		return alternative
	}
	return id
}
