package agent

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
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/mainstay-cluster/mainstay/node"
	"github.com/mainstay-cluster/mainstay/node/link"
	"github.com/mainstay-cluster/mainstay/server/join"
	"github.com/mainstay-cluster/mainstay/server/pki"
)

// enrol returns this machine's node. If the machine is not a node yet, it joins the cluster first.
func enrol(ctx context.Context, cfg Config) (*Node, error) {
	held, err := pki.OpenHeld(filepath.Join(cfg.DataDir, identityDir))
	switch {
	case errors.Is(err, fs.ErrNotExist) && cfg.Token == "":
		return nil, fmt.Errorf("this machine is not a node yet (there is nothing in %s): "+
			"make a token on a server with `mainstay token create --role agent`, and pass it with --token", cfg.DataDir)
	case errors.Is(err, fs.ErrNotExist):
		held, err = joinCluster(ctx, cfg)
	case err == nil && cfg.Token != "":
		held, err = rejoin(ctx, cfg, held)
	}
	if err != nil {
		return nil, err
	}
	if time.Now().After(held.Expires()) {
		cfg.Log.Error(pki.Expired, "expired", held.Expires())
	}
	cluster, err := os.ReadFile(filepath.Join(cfg.DataDir, clusterFile))
	if err != nil {
		return nil, fmt.Errorf("read the cluster's id: %w", err)
	}
	if !cfg.NodeIP.IsValid() {
		cfg.NodeIP = addressTowards(cfg.Servers)
	}
	learned, _ := os.ReadFile(filepath.Join(cfg.DataDir, serversFile)) // optional: the configured servers are enough
	return &Node{
		Config:   cfg,
		Name:     held.Name(),
		Cluster:  strings.TrimSpace(string(cluster)),
		Identity: held,
		Listen:   cfg.NodeIP,
		learned:  strings.Fields(string(learned)),
	}, nil
}

// rejoin handles a token given to a machine that is already a node. The machine joins again if its certificate has
// expired, or if the CA was rotated while it was away. Otherwise the token is ignored: it is usually left over on the
// command line from the first join.
func rejoin(ctx context.Context, cfg Config, held *pki.Held) (*pki.Held, error) {
	token, err := join.Parse(cfg.Token)
	if err != nil {
		return nil, err
	}
	if time.Now().After(held.Expires()) {
		return joinCluster(ctx, cfg)
	}
	if held.Trusts(token.Pin) {
		cfg.Log.Info("this machine is a node already: the token is not needed and was not used", "node", held.Name())
		return held, nil
	}
	a, err := newApplicant(cfg, token)
	if err != nil {
		return nil, err
	}
	again, err := a.apply(ctx)
	var status apierrors.APIStatus
	switch {
	case err == nil:
		return again, nil
	case errors.As(err, &status) && status.Status().Code == http.StatusMisdirectedRequest:
		return nil, join.Explain(err)
	}
	cfg.Log.Warn("this machine keeps its node identity: "+
		"the token names an authority that it does not know, and was not used",
		"node", held.Name(), "err", join.Explain(err))
	return held, nil
}

// joinCluster joins the cluster of the token. It waits until a server answers, and gives up if one refuses.
func joinCluster(ctx context.Context, cfg Config) (held *pki.Held, err error) {
	token, err := join.Parse(cfg.Token)
	if err != nil {
		return nil, err
	}
	a, err := newApplicant(cfg, token)
	if err != nil {
		return nil, err
	}
	if servedHere(token.Pin) {
		return nil, errors.New("another Mainstay runs the containers of the token's cluster on this host: " +
			"stop that first. The token was not used")
	}
	cfg.Log.Info("joining", "node", a.request.Node, "at", cfg.Servers)
	err = join.Retry(ctx, cfg.Log, "agent", func(ctx context.Context) error {
		held, err = a.apply(ctx)
		return err
	})
	return held, err
}

// applicant is a machine that asks to join.
type applicant struct {
	cfg     Config
	client  *link.Client
	request link.JoinRequest
	key     []byte
}

func newApplicant(cfg Config, token join.Token) (*applicant, error) {
	name, err := chosenName(cfg.DataDir, cfg.NodeName) // saved only after a server has accepted it
	if err != nil {
		return nil, err
	}
	request, key, err := pki.Request()
	if err != nil {
		return nil, err
	}
	cluster, err := os.ReadFile(filepath.Join(cfg.DataDir, clusterFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read the cluster's id: %w", err)
	}
	return &applicant{
		cfg:    cfg,
		client: token.Client(cfg.Servers),
		request: link.JoinRequest{
			Token:   cfg.Token,
			Node:    name,
			Request: string(request),
			Cluster: strings.TrimSpace(string(cluster)),
		},
		key: key,
	}, nil
}

// apply makes one attempt to join.
func (a *applicant) apply(ctx context.Context) (*pki.Held, error) {
	got, err := a.client.Join(ctx, a.request)
	if err != nil {
		return nil, err
	}
	return a.keep(got)
}

// keep saves a server's answer. It writes the certificate last, because its presence marks the machine as a node.
func (a *applicant) keep(got link.Membership) (*pki.Held, error) {
	if got.Cluster == "" {
		return nil, errors.New("the server's answer names no cluster: does it run the same version as this agent?")
	}
	for file, content := range map[string]string{
		nodeFile:    a.request.Node,
		clusterFile: got.Cluster,
		serversFile: strings.Join(got.Servers, "\n"),
	} {
		if err := keep(a.cfg.DataDir, file, content); err != nil {
			return nil, fmt.Errorf("keep %s: %w", file, err)
		}
	}
	dir := filepath.Join(a.cfg.DataDir, identityDir)
	held, err := pki.Hold(dir, []byte(got.Certificate), a.key, []byte(got.Authority))
	if err != nil {
		return nil, err
	}
	a.cfg.Log.Info("joined",
		"cluster", got.Cluster, "node", held.Name(), "servers", got.Servers, "expires", held.Expires())
	return held, nil
}

// addressTowards returns the address from which this host reaches the servers. If that is a loopback address, others
// could not use it, so it returns the one of the default route. It sends no packet.
func addressTowards(servers []string) netip.Addr {
	for _, server := range servers {
		conn, err := net.Dial("udp", server)
		if err != nil {
			continue
		}
		from := conn.LocalAddr().(*net.UDPAddr).AddrPort().Addr().Unmap()
		conn.Close()
		if !from.IsLoopback() {
			return from
		}
	}
	return node.HostIP()
}
