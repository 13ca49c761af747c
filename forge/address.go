package forge

import (
	"cmp"
	"errors"
	"net/url"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// The kinds of forges. Forgejo uses Gitea's API.
const (
	GitHub          = "github"
	GitLab          = "gitlab"
	Gitea           = "gitea"
	Bitbucket       = "bitbucket"
	BitbucketServer = "bitbucket-server" // also called Bitbucket Data Center
	Azure           = "azure"
)

// Address locates a repository on a forge.
type Address struct {
	Kind       string // "" if it is not known
	URL        string // the repository's web URL, such as https://github.com/ops/deploy; "" if it has none
	derivedURL string // the web URL derived from the repository's location; "" if none can be derived
}

// String returns the repository's name for use in messages.
func (a Address) String() string { return cmp.Or(a.URL, "the repository") }

// ResolveAddress returns the forge address of a repository. repo is the repository's location without credentials. If
// set, kind and webURL override the values derived from repo. A repository on a local disk has no URL.
func ResolveAddress(repo, kind, webURL string) Address {
	derived := webURLOf(repo)
	webURL = cmp.Or(webURL, derived)
	webURL = strings.TrimSuffix(strings.TrimSuffix(webURL, "/"), ".git")
	if u, err := url.Parse(webURL); err == nil && kind == "" && webURL != "" {
		kind = kindOf(u.Hostname())
	}
	return Address{Kind: kind, URL: webURL, derivedURL: derived}
}

// AddressOf returns the address of a cluster's repository, or that of one of its followed submodules.
func AddressOf(cluster *object.Cluster, submodule string) Address {
	declared := cmp.Or(cluster.Spec.Forge, &object.ForgeSpec{})
	return addressIn(cluster.Status.Repo, *declared, cluster.Status.Of(submodule).Repo)
}

// addressIn returns the address of a repository in a cluster whose own repository is at own. A commit has named any
// other repository, so that gets the token only if the cluster's repository would at the same address.
func addressIn(own string, declared object.ForgeSpec, repo string) Address {
	a := ResolveAddress(own, declared.Kind, declared.URL)
	if repo == own {
		return a
	}
	other := ResolveAddress(repo, "", "")
	if originOf(other.URL) == originOf(a.derivedURL) {
		other.Kind = a.Kind
		if site, ok := strings.CutSuffix(a.URL, pathOf(a.derivedURL)); ok && other.URL != "" {
			other.URL = site + pathOf(other.URL)
		}
	}
	other.Kind, other.derivedURL = cmp.Or(other.Kind, a.Kind), a.derivedURL
	return other
}

func pathOf(webURL string) string {
	_, rest, _ := strings.Cut(webURL, "://")
	_, path, _ := strings.Cut(rest, "/")
	return strings.TrimSuffix(strings.TrimSuffix(path, "/"), ".git")
}

// StatusContext returns the name of a cluster's commit status. Two submodules may have the same commit.
func StatusContext(cluster, submodule string) string {
	return strings.TrimSuffix("mainstay/"+cluster+"/"+submodule, "/")
}

// origin is the scheme and host of a URL.
type origin struct{ Scheme, Host string }

// originOf returns the origin of a URL, or the zero value if the URL is invalid.
func originOf(rawURL string) origin {
	u, err := url.Parse(strings.ToLower(rawURL))
	if err != nil {
		return origin{}
	}
	defaultPort := map[string]string{"http": ":80", "https": ":443"}[u.Scheme]
	return origin{u.Scheme, strings.TrimSuffix(u.Host, defaultPort)}
}

// hostOf returns the name of an origin's host. Azure DevOps has two names for each organisation.
func hostOf(o origin) string {
	name := (&url.URL{Host: o.Host}).Hostname()
	if strings.HasSuffix(name, ".visualstudio.com") {
		return "dev.azure.com"
	}
	return name
}

// webURLOf returns the web URL of a repository, or "" if it has none.
func webURLOf(repo string) string {
	switch {
	case strings.HasPrefix(repo, "https://"), strings.HasPrefix(repo, "http://"):
		return repo
	case strings.HasPrefix(repo, "ssh://"):
		u, err := url.Parse(repo)
		if err != nil {
			return ""
		}
		return webURLFromSSH(u.Hostname(), u.Path)
	}
	host, path, ok := strings.Cut(repo, ":")
	if !ok || strings.Contains(host, "/") {
		return ""
	}
	return webURLFromSSH(host, path)
}

// sshHosts maps the SSH-only host names of forges to their web hosts.
var sshHosts = map[string]string{
	"ssh.github.com":          "github.com",
	"altssh.gitlab.com":       "gitlab.com",
	"altssh.bitbucket.org":    "bitbucket.org",
	"ssh.dev.azure.com":       "dev.azure.com",
	"vs-ssh.visualstudio.com": "dev.azure.com",
}

// webURLFromSSH returns the web URL of a repository, given its SSH host and path.
func webURLFromSSH(host, path string) string {
	host = cmp.Or(sshHosts[host], host)
	path = strings.TrimPrefix(path, "/")
	parts := strings.Split(path, "/")
	if host == "dev.azure.com" && len(parts) == 4 { // v3/organisation/project/repository
		return "https://dev.azure.com/" + parts[1] + "/" + parts[2] + "/_git/" + parts[3]
	}
	return "https://" + host + "/" + path
}

// kindOf guesses the kind of a forge from its host name, such as gitlab.example.com. It returns "" if the name is not
// conclusive.
func kindOf(host string) string {
	switch {
	case host == "bitbucket.org":
		return Bitbucket
	case host == "dev.azure.com", strings.HasSuffix(host, ".visualstudio.com"):
		return Azure
	case strings.HasSuffix(host, gheSuffix):
		return GitHub
	case host == "codeberg.org":
		return Gitea
	}
	for label := range strings.SplitSeq(host, ".") {
		if kind, ok := kindsByLabel[label]; ok {
			return kind
		}
	}
	return ""
}

// kindsByLabel maps a label of a host name to the forge that it suggests. The leftmost match counts.
var kindsByLabel = map[string]string{
	"github":    GitHub,
	"gitlab":    GitLab,
	"gitea":     Gitea,
	"forgejo":   Gitea,
	"bitbucket": BitbucketServer,
}

// split returns the base URL of the host and the path of the repository, which has at least two parts.
func (a Address) split() (host string, parts []string, err error) {
	u, err := url.Parse(a.URL)
	if err != nil || u.Host == "" {
		return "", nil, errors.New("expected the repository's web URL, such as " +
			"https://git.example.com/ops/deploy")
	}
	parts = strings.Split(strings.Trim(u.Path, "/"), "/")
	if len(parts) < 2 {
		return "", nil, errors.New("expected a repository URL with an owner and a name")
	}
	return u.Scheme + "://" + u.Host, parts, nil
}

// joinEscaped escapes the parts and joins them into a path with a leading slash.
func joinEscaped(parts ...string) string {
	var path strings.Builder
	for _, part := range parts {
		path.WriteString("/" + url.PathEscape(part))
	}
	return path.String()
}
