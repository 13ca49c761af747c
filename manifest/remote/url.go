package remote

import (
	"cmp"
	"net/url"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// scpForm matches Git's short form of an SSH address: [USER@]HOST:PATH. One letter would be a drive.
var scpForm = regexp.MustCompile(`^(?:([^@/:\s]+)@)?([A-Za-z0-9][-\w.]+|\[[0-9a-fA-F:]+\]):([^/\\].*|/[^/].*)$`)

var defaultPorts = map[string]string{"http": "80", "https": "443", "oci": "443", "ssh": "22", "git": "9418"}

// ParseURL parses an address. It converts the scp form to an ssh:// URL. It returns nil if there is no host.
func ParseURL(address string) *url.URL {
	if m := scpForm.FindStringSubmatch(address); m != nil {
		u := &url.URL{Scheme: "ssh", Host: m[2], Path: "/" + strings.TrimPrefix(m[3], "/")}
		if m[1] != "" {
			u.User = url.User(m[1])
		}
		return u
	}
	u, err := url.Parse(address)
	if err != nil || u.Hostname() == "" {
		return nil
	}
	return u
}

// HostOf returns the host of an address, with its port unless that is the default. It returns "" if there is none.
func HostOf(address string) string {
	u := ParseURL(address)
	if u == nil {
		return ""
	}
	return strings.ToLower(strings.TrimSuffix(u.Host, ":"+defaultPorts[u.Scheme]))
}

// PublicURL returns an address without the parts that may be secret: user, password and query.
func PublicURL(address string) string {
	u := ParseURL(address)
	if u == nil {
		return ""
	}
	return u.Scheme + "://" + HostOf(address) + strings.TrimSuffix(u.EscapedPath(), "/")
}

// SameRepository reports whether two addresses name the same Git repository. It ignores the protocol, the user, case
// and the suffix .git. Ports count only within one protocol, since a host serves HTTPS and SSH at different ones.
func SameRepository(a, b string) bool {
	ua, ub := ParseURL(a), ParseURL(b)
	if ua == nil || ub == nil {
		return a != "" && repositoryPath(a) == repositoryPath(b)
	}
	if ua.Scheme == ub.Scheme && HostOf(a) != HostOf(b) {
		return false
	}
	return strings.EqualFold(ua.Hostname(), ub.Hostname()) && repositoryPath(ua.Path) == repositoryPath(ub.Path)
}

func repositoryPath(name string) string {
	name = strings.TrimPrefix(name, "file://")
	return strings.TrimSuffix(strings.TrimSuffix(strings.ToLower(name), "/"), ".git")
}

// unsafeInName matches what does not belong into a file name or a suggested command.
var unsafeInName = regexp.MustCompile(`[^-\w.+]+`)

// ShortName returns the name of a chart, or else the last element of the address.
func (r Ref) ShortName() string {
	name := cmp.Or(r.Name, strings.TrimSuffix(path.Base(PublicURL(r.URL)), ".git"))
	return unsafeInName.ReplaceAllString(name, "_")
}

// displayName returns Content.Name.
func (r Ref) displayName(version string) string {
	if r.Type == Chart {
		return r.ShortName() + "-" + unsafeInName.ReplaceAllString(version, "_") + ".tgz"
	}
	_, name, _ := strings.Cut(PublicURL(r.URL), "://")
	return strings.TrimSuffix(name, ".git")
}

// maxRefBytes limits the text of a Ref, which Revisions record.
const maxRefBytes = 2048

// check returns an Error unless an input may be fetched from the Ref's address.
func (r Ref) check() error {
	schemes := map[Type][]string{
		Chart:    {"https", "http", "oci"},
		Artifact: {"oci"},
		Git:      {"https", "http", "ssh"},
		File:     {"https", "http"},
	}[r.Type]
	u := ParseURL(r.URL)
	if u == nil || !slices.Contains(schemes, u.Scheme) {
		last := len(schemes) - 1
		choices := schemes[last] + "://"
		if last > 0 {
			choices = strings.Join(schemes[:last], "://, ") + ":// or " + choices
		}
		return Errorf(object.CodeUnsupportedValue, "the address must begin with %s", choices)
	}
	if _, hasPassword := u.User.Password(); hasPassword || u.User != nil && u.Scheme != "ssh" && r.Type != Git {
		return Errorf(object.CodeInvalidValue, "the address contains credentials: move them to a Secret")
	}
	if len(r.URL)+len(r.Name)+len(r.Version)+len(r.Revision) > maxRefBytes {
		return Errorf(object.CodeLimitExceeded, "the address and version have more than %d bytes", maxRefBytes)
	}
	return nil
}

// TokenUser returns the user name with which a Git host accepts a token. Most hosts accept any.
func TokenUser(host string) string {
	if strings.EqualFold(host, "bitbucket.org") {
		return "x-token-auth"
	}
	return "git"
}
