package users

import (
	"fmt"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/mainstay-cluster/mainstay/api"
)

const (
	// DefaultTTL and LongestTTL are the default and the maximum lifetime of a token. They match those of Git tokens.
	DefaultTTL = 90 * 24 * time.Hour
	LongestTTL = 366 * 24 * time.Hour

	// maxNameBytes is enough for any e-mail address with a prefix, and keeps the lines of the audit log short.
	maxNameBytes = 320
	// maxGroups limits the size of a stored token.
	maxGroups = 64

	// Viewer is the user of the kubeconfig in a server's data directory.
	Viewer = "viewer"
)

// reserved are the prefixes of the names and groups of service accounts, nodes and servers.
var reserved = []string{"system:", "mainstay:"}

// Wanted describes a token to create.
type Wanted struct {
	Name   string        `json:"name"`
	Groups []string      `json:"groups"`
	TTL    time.Duration `json:"ttl"` // nanoseconds
}

// Check returns an error if no such token can be created.
func (w Wanted) Check() error {
	if w.TTL < time.Second || w.TTL > LongestTTL {
		return fmt.Errorf("--ttl must be between 1s and %.0fh (366 days), not %s", LongestTTL.Hours(), w.TTL)
	}
	if len(w.Groups) > maxGroups {
		return fmt.Errorf("a user can be in at most %d groups, not %d", maxGroups, len(w.Groups))
	}
	return CheckPerson(w.Name, w.Groups)
}

// CheckPerson returns an error unless a person may have this name and these groups.
func CheckPerson(name string, groups []string) error {
	if name == Viewer {
		return fmt.Errorf("the user name %q is reserved for the kubeconfig in a server's data directory", name)
	}
	if err := checkName("user name", name); err != nil {
		return err
	}
	for _, group := range groups {
		if group == api.GroupViewers {
			continue
		}
		if err := checkName("group", group); err != nil {
			return err
		}
	}
	return nil
}

func checkName(what, name string) error {
	unprintable := func(r rune) bool { return !unicode.IsPrint(r) }
	switch {
	case name == "":
		return fmt.Errorf("a %s cannot be empty", what)
	case len(name) > maxNameBytes:
		return fmt.Errorf("a %s can have at most %d bytes, not %d", what, maxNameBytes, len(name))
	case !utf8.ValidString(name) || strings.ContainsFunc(name, unprintable):
		return fmt.Errorf("the %s %q contains a character that cannot be printed", what, name)
	case name != strings.TrimSpace(name):
		return fmt.Errorf("the %s %q starts or ends with a space", what, name)
	}
	for _, prefix := range reserved {
		if strings.HasPrefix(name, prefix) {
			return fmt.Errorf("the %s %q is reserved: names that start with %q belong to the cluster itself",
				what, name, prefix)
		}
	}
	return nil
}
