package forge

import (
	"cmp"
	"errors"
	"net/url"
	"slices"
	"strings"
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
	Kind string // "" if it is not known
	URL  string // the repository's web URL, such as https://github.com/ops/deploy; "" if it has none
	home string // the web URL derived from the repository's location; "" if none can be derived
}

// String returns the repository's name for use in messages.
func (a Address) String() string { return cmp.Or(a.URL, "the repository") }

// Find returns the forge address of a repository. repo is the repository's location without credentials. If set, kind
// and page (the web URL) override the values derived from repo. A repository on a local disk has no URL.
func Find(repo, kind, page string) Address {
	home := pageOf(repo)
	page = cmp.Or(page, home)
	page = strings.TrimSuffix(strings.TrimSuffix(page, "/"), ".git")
	if u, err := url.Parse(page); err == nil && kind == "" && page != "" {
		kind = kindOf(u.Hostname())
	}
	return Address{Kind: kind, URL: page, home: home}
}

// origin is the scheme and host of a URL.
type origin struct{ Scheme, Host string }

// originOf returns the origin of a URL, or the zero value if the URL is invalid.
func originOf(page string) origin {
	u, err := url.Parse(strings.ToLower(page))
	if err != nil {
		return origin{}
	}
	usual := map[string]string{"http": ":80", "https": ":443"}[u.Scheme]
	return origin{u.Scheme, strings.TrimSuffix(u.Host, usual)}
}

// hostOf returns the name of an origin's host. Azure DevOps has two names for each organisation.
func hostOf(o origin) string {
	name := (&url.URL{Host: o.Host}).Hostname()
	if strings.HasSuffix(name, ".visualstudio.com") {
		return "dev.azure.com"
	}
	return name
}

// pageOf returns the web URL of a repository, or "" if it has none.
func pageOf(repo string) string {
	switch {
	case strings.HasPrefix(repo, "https://"), strings.HasPrefix(repo, "http://"):
		return repo
	case strings.HasPrefix(repo, "ssh://"):
		u, err := url.Parse(repo)
		if err != nil {
			return ""
		}
		return pageByHost(u.Hostname(), u.Path)
	}
	host, path, ok := strings.Cut(repo, ":")
	if !ok || strings.Contains(host, "/") {
		return ""
	}
	return pageByHost(host, path)
}

// sshHosts maps the SSH-only host names of forges to their web hosts.
var sshHosts = map[string]string{
	"ssh.github.com":          "github.com",
	"altssh.gitlab.com":       "gitlab.com",
	"altssh.bitbucket.org":    "bitbucket.org",
	"ssh.dev.azure.com":       "dev.azure.com",
	"vs-ssh.visualstudio.com": "dev.azure.com",
}

// pageByHost returns the web URL of a repository, given its SSH host and path.
func pageByHost(host, path string) string {
	host = cmp.Or(sshHosts[host], host)
	path = strings.TrimPrefix(path, "/")
	parts := strings.Split(path, "/")
	if host == "dev.azure.com" && len(parts) == 4 { // v3/organisation/project/repository
		return "https://dev.azure.com/" + parts[1] + "/" + parts[2] + "/_git/" + parts[3]
	}
	return "https://" + host + "/" + path
}

// kindOf guesses the kind of a forge from its host name, such as gitlab.example.com. It returns "" if it cannot tell.
func kindOf(host string) string {
	switch {
	case host == "bitbucket.org":
		return Bitbucket
	case host == "dev.azure.com", strings.HasSuffix(host, ".visualstudio.com"):
		return Azure
	case host == "codeberg.org":
		return Gitea
	}
	labels := strings.Split(host, ".")
	for name, kind := range map[string]string{
		"github":    GitHub,
		"gitlab":    GitLab,
		"gitea":     Gitea,
		"forgejo":   Gitea,
		"bitbucket": BitbucketServer,
	} {
		if slices.Contains(labels, name) {
			return kind
		}
	}
	return ""
}

// split returns the address of the host and the path of the repository, which has at least two parts.
func (a Address) split() (host string, parts []string, err error) {
	u, err := url.Parse(a.URL)
	if err != nil || u.Host == "" {
		return "", nil, errors.New("want the repository's address in a browser, such as " +
			"https://git.example.com/ops/deploy")
	}
	parts = strings.Split(strings.Trim(u.Path, "/"), "/")
	if len(parts) < 2 {
		return "", nil, errors.New("want the address of a repository, with its owner and name")
	}
	return u.Scheme + "://" + u.Host, parts, nil
}

// join escapes the parts and joins them into a path with a leading slash.
func join(parts ...string) string {
	var path strings.Builder
	for _, part := range parts {
		path.WriteString("/" + url.PathEscape(part))
	}
	return path.String()
}
