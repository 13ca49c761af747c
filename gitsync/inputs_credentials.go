package gitsync

import (
	"cmp"
	"context"
	"net/url"
	"os"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/netguard"
	"github.com/mainstay-cluster/mainstay/manifest/fetch"
	"github.com/mainstay-cluster/mainstay/manifest/remote"
)

// serverFetcher is a remote.Fetcher that falls back to the credentials of the cluster's repository. It uses them for
// other refs of that repository, and for its submodules on the same host.
type serverFetcher struct {
	config Config
	client *fetch.Client
}

func (c Config) newServerFetcher(rule netguard.Rule) serverFetcher {
	return serverFetcher{config: c.own(), client: &fetch.Client{Rule: rule}}
}

// Fetch implements remote.Fetcher. It tries the request's own credentials first, so a public input stays public.
func (s serverFetcher) Fetch(ctx context.Context, request remote.Request) (remote.Download, error) {
	download, err := s.client.Fetch(ctx, request)
	if err == nil || ctx.Err() != nil {
		return download, err
	}
	signedIn, ok := s.config.withCredentials(request)
	if !ok {
		return download, err
	}
	download, err = s.serverClient().Fetch(ctx, signedIn)
	download.UsesServerCredentials = true
	return download, err
}

// branchHead is like Fetch for fetch.Client.BranchHead.
func (s serverFetcher) branchHead(ctx context.Context, request remote.Request) (string, error) {
	head, err := s.client.BranchHead(ctx, request)
	if signedIn, ok := s.config.withCredentials(request); ok && err != nil {
		return s.serverClient().BranchHead(ctx, signedIn)
	}
	return head, err
}

// serverClient returns a client that may use the SSH agent and the default keys, as for the repository itself.
func (s serverFetcher) serverClient() *fetch.Client {
	return &fetch.Client{Rule: s.client.Rule, UserConfig: true}
}

// withCredentials returns a request that signs in as the servers do, or false if it may not. The request gets the
// protocol, host and port of the cluster's repository, so the credentials go nowhere else.
func (c Config) withCredentials(request remote.Request) (remote.Request, bool) {
	own, err := parseLocation(c.Repo)
	wanted := remote.ParseURL(request.URL)
	isRemote := own.kind == transportHTTP || own.kind == transportSSH
	if err != nil || !isRemote || request.Type != remote.Git || wanted == nil {
		return request, false
	}
	switch {
	case remote.SameRepository(own.String(), request.URL):
		request.URL = own.addressOf(own.path)
	case request.Submodule != "" && own.hasHost(wanted):
		request.URL = own.addressOf(wanted.Path)
	default:
		return request, false
	}
	data := c.credentialData(own)
	request.Secrets = []*remote.Secret{{Data: func(context.Context) map[string][]byte { return data }}}
	return request, own.kind == transportSSH || len(data) > 0
}

// hasHost reports whether an address is on the host of l. Ports count only within one protocol.
func (l location) hasHost(address *url.URL) bool {
	own := remote.ParseURL(l.String())
	switch {
	case own == nil:
		return false
	case own.Scheme == address.Scheme:
		return remote.HostOf(own.String()) == remote.HostOf(address.String())
	}
	return strings.EqualFold(own.Hostname(), address.Hostname())
}

// addressOf returns the address of a repository on the host of l.
func (l location) addressOf(path string) string {
	if l.kind == transportHTTP {
		l.path = path
		return l.httpURL()
	}
	user := cmp.Or(l.user, "git")
	if strings.HasPrefix(l.path, "/") {
		return (&url.URL{Scheme: "ssh", User: url.User(user), Host: l.host, Path: path}).String()
	}
	return user + "@" + l.host + ":" + strings.TrimPrefix(path, "/")
}

// credentialData returns the servers' credentials under the keys of a source's Secret. It omits files that cannot be
// read: polling the repository reports those.
func (c Config) credentialData(own location) map[string][]byte {
	data := map[string][]byte{}
	if own.kind == transportHTTP {
		user, password, _ := (&remoteRepository{Config: c, location: own}).login()
		if password != "" {
			data["username"], data["password"] = []byte(user), []byte(password)
		}
		return data
	}
	for key, file := range map[string]string{"identity": c.SSHKey, "known_hosts": c.KnownHosts} {
		if text, err := os.ReadFile(file); err == nil {
			data[key] = text
		}
	}
	return data
}
