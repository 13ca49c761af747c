package buildcontext

import (
	"regexp"
	"strings"
)

// gitAddress matches what Docker takes for an address instead of a path: a URL, or the short form of an SSH address.
var gitAddress = regexp.MustCompile(`^[a-z][a-z0-9+.-]*://|^[\w.-]+@[\w.-]+:`)

// IsRemote reports whether a context, or a source of ADD, is an address.
func IsRemote(name string) bool { return gitAddress.MatchString(name) }

// ParseRemote splits the address of a context, which has the form URL#REF:DIRECTORY. ref and dir may be "".
func ParseRemote(context string) (url, ref, dir string) {
	url, fragment, _ := strings.Cut(context, "#")
	ref, dir, _ = strings.Cut(fragment, ":")
	return url, ref, dir
}
