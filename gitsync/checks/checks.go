// Package checks holds commits back until the checks in spec.checks have passed on the Git host. They wait in the
// Cluster's status, so that a new leader continues with them. Start at Admit, Poller.Poll and Next.
package checks

import (
	"context"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// Check is the newest run of one check of a commit.
type Check struct {
	Name     string
	Workflow string // the group that it belongs to, if the Git host lists all of those from the start
	State    object.CheckState
	Link     string
}

// Lister returns the checks of a commit. It may omit those that match none of the names.
type Lister func(ctx context.Context, commit string, names []string) ([]Check, error)

// Repository is the cluster's repository, or that of one of its followed submodules.
type Repository struct {
	Own       string // the location of the cluster's
	Submodule string // "" for the cluster's
	Location  string // of this repository; "" means Own
}

// Opener returns the Lister for a repository, or says why its checks cannot be read. It does not use the network.
type Opener func(repo Repository, forge object.ForgeSpec) (Lister, error)

// variant matches what Git hosts append to the name of a job: its event, or its place in a matrix.
var variant = regexp.MustCompile(`^( \(.*\)| \d+/\d+|: \[.*\])?$`)

// Matches reports whether a name in spec.checks covers a check.
func (c Check) Matches(name string) bool {
	for _, full := range []string{c.Name, c.Workflow, c.Workflow + " / " + c.Name} {
		if rest, ok := strings.CutPrefix(full, name); ok && variant.MatchString(rest) {
			return true
		}
	}
	return false
}

// Covers reports whether each name matches a check.
func Covers(found []Check, names []string) bool {
	isMissing := func(name string) bool { return judgeOne(name, found).State == object.CheckMissing }
	return !slices.ContainsFunc(names, isMissing)
}

// Judge returns the worst result of the named checks. One that is missing may only wait for one that is pending.
func Judge(names []string, found []Check) object.CheckResult {
	worstFirst := []object.CheckState{object.CheckFailed, object.CheckSkipped, object.CheckPending, object.CheckMissing}
	for _, state := range worstFirst {
		for _, name := range names {
			if result := judgeOne(name, found); result.State == state {
				return result
			}
		}
	}
	return object.CheckResult{State: object.CheckPassed}
}

// judgeOne ignores a skipped job if another of that name has run, as it does for another event.
func judgeOne(name string, found []Check) object.CheckResult {
	for _, state := range []object.CheckState{
		object.CheckFailed, object.CheckPending, object.CheckPassed, object.CheckSkipped,
	} {
		for _, c := range found {
			if c.State == state && c.Matches(name) {
				return object.CheckResult{State: state, Check: name, Link: webLink(c.Link)}
			}
		}
	}
	var others []string
	for _, c := range found {
		if !strings.HasPrefix(c.Name, "mainstay/") {
			others = append(others, display.OneLine(display.Shorten(c.Name)))
		}
	}
	slices.Sort(others)
	return object.CheckResult{State: object.CheckMissing, Check: name, Detail: display.FirstFew(slices.Compact(others))}
}

// maxLink is the longest link that GitLab accepts in a commit status.
const maxLink = 255

// webLink returns a link if it is safe to show, and otherwise "". Anybody who may set a commit status chooses it.
func webLink(link string) string {
	u, err := url.Parse(link)
	if err != nil || u.Scheme != "https" && u.Scheme != "http" {
		return ""
	}
	isPlain := !strings.ContainsFunc(u.String(), func(r rune) bool { return r <= ' ' || r > '~' })
	if !isPlain || u.User != nil || len(u.String()) > maxLink {
		return ""
	}
	return u.String()
}
