package gitsync

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/mainstay-cluster/mainstay/internal/netguard"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/redact"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/remote"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// followedCacheSuffix is appended to Config.CacheDir for the directory with the copies of followed submodules.
const followedCacheSuffix = "-followed"

// Submodule returns the name that For has set, or "".
func (c Config) Submodule() string { return c.submodule }

// own returns the Config of the cluster's repository.
func (c Config) own() Config { return *cmp.Or(c.parent, &c) }

// For returns the Config for the repository of a followed submodule. The token goes only to the cluster's Git host.
func (c Config) For(pin object.Pin) Config {
	own := c.own()
	sub := own
	sub.submodule, sub.parent = pin.Name(), &own
	sub.Repo, sub.Branch = pin.Repo, pin.Branch
	sub.CacheDir = filepath.Join(own.CacheDir+followedCacheSuffix, cacheName(pin))
	sub.OnInSync, sub.ClusterKeys, sub.keep = nil, nil, nil
	from, _ := parseLocation(own.Repo) // the server does not start with an invalid location
	to, _ := parseLocation(pin.Repo)   // opening the repository reports that
	if from.kind == to.kind && from.scheme == to.scheme && from.host == to.host {
		sub.Repo = from.signedInAt(to)
		return sub
	}
	sub.Token, sub.TokenFile = redact.Secret{}, ""
	sub.guard = newHostGuard(cmp.Or(own.Loader, &load.Loader{}).Network())
	return sub
}

// signedInAt returns the address of another repository on the same host, with the user and password of l.
func (l location) signedInAt(other location) string {
	switch {
	case l.kind == transportSSH:
		return l.addressOf(other.path)
	case l.kind == transportHTTP:
		address := url.URL{Scheme: l.scheme, Host: l.host, Path: other.path}
		address.User = url.UserPassword(l.user, l.password.Reveal())
		return address.String()
	}
	return other.String()
}

// locate returns the location that the servers use for an address in .gitmodules.
func (c Config) locate(address string) (string, error) {
	own, _ := parseLocation(c.Repo)
	isRelative := strings.HasPrefix(address, "../") || strings.HasPrefix(address, "./")
	if own.kind == transportLocal && isRelative {
		address = filepath.Join(own.canonical(), address)
	}
	address, err := remote.ResolveRelative(own.String(), address)
	if err != nil {
		return "", errors.New("its address is relative, but the cluster's repository has none: write the full address")
	}
	wanted, err := parseLocation(address)
	switch parsed := remote.ParseURL(address); {
	case err != nil:
		return "", err
	case wanted.password.Reveal() != "":
		return "", errors.New("the address contains credentials: remove them")
	case parsed == nil || wanted.kind == transportLocal:
		return wanted.String(), own.checkNeighbor(wanted)
	case own.hasHost(parsed):
		wanted, err = parseLocation(own.addressOf(parsed.Path))
	case wanted.kind == transportSSH && (c.SSHKey == "" || cmp.Or(wanted.user, "git") != "git"):
		return "", errors.New("on another Git host than the cluster's, SSH needs --git-ssh-key and the user git")
	}
	return wanted.String(), err
}

// checkNeighbor keeps those who can push from reading every repository on the server's disk.
func (l location) checkNeighbor(other location) error {
	areLocal := l.kind == transportLocal && other.kind == transportLocal
	if !areLocal || filepath.Dir(l.canonical()) != filepath.Dir(other.canonical()) {
		return errors.New("a local repository must be in the same directory as the cluster's: move it, or use a URL")
	}
	return nil
}

func cacheName(pin object.Pin) string {
	return fmt.Sprintf("%s-%.4x", pin.Name(), sha256.Sum256([]byte(pin.Repo+" "+pin.Branch+" "+pin.Path)))
}

// removeUnusedCaches deletes the copies of submodules that are no longer followed.
func (c Config) removeUnusedCaches(r state.Reader) {
	pins := slices.Concat(tables.LatestRevision(r).Spec.Pins, specAfterRollback(r, tables.ActiveRevision(r, "")).Pins)
	dir := c.CacheDir + followedCacheSuffix
	entries, _ := os.ReadDir(dir) // most clusters have none
	for _, e := range entries {
		usesIt := func(pin object.Pin) bool { return strings.HasPrefix(e.Name(), cacheName(pin)) }
		if !slices.ContainsFunc(pins, usesIt) {
			_ = os.RemoveAll(filepath.Join(dir, e.Name())) // the next commit tries again
		}
	}
}

// hostGuard applies the servers' rule to a host that a commit has named.
type hostGuard struct {
	rule      netguard.Rule
	transport func() *netguard.Transport
}

func newHostGuard(rule netguard.Rule) *hostGuard {
	newTransport := func() *netguard.Transport { return rule.Transport(http.DefaultTransport.(*http.Transport)) }
	return &hostGuard{rule, sync.OnceValue(newTransport)}
}
