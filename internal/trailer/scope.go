package trailer

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// Scope names the clusters that a trailer is for. It follows the value, as "(cluster NAME@BRANCH:PATH)". An empty field
// matches every cluster.
//
// It is part of the value, so that a server of an older version finds no valid claim or number there. Such a server
// would skip a line of its own, and then delete the data of the wrong cluster.
type Scope struct {
	Name   string `json:"name,omitempty"`
	Branch string `json:"branch,omitempty"`
	Path   string `json:"path,omitempty"` // "." is the root
}

// For returns the scope of the lines that are printed for a cluster, which may be nil. It has the branch, because
// clusters that follow different branches may share their mainstay.yaml. It is empty as long as an older server may
// have to read the line.
func For(cluster *object.Cluster) Scope { return ForRepository(cluster, "") }

// ForRepository is like For, for a line that is committed in a followed submodule.
func ForRepository(cluster *object.Cluster, submodule string) Scope {
	if cluster == nil || cluster.Status.Level < object.SafeguardsLevel {
		return Scope{}
	}
	return Scope{Name: cluster.Name, Branch: cluster.Status.Of(submodule).Branch}
}

func (s Scope) String() string {
	text := s.Name
	if s.Branch != "" {
		text += "@" + s.Branch
	}
	if s.Path != "" {
		text += ":" + s.Path
	}
	return text
}

// Line returns a trailer for the clusters of the scope.
func (s Scope) Line(key string, value any) string {
	return s.Qualify(fmt.Sprintf("%s: %v", key, value))
}

// Qualify adds the scope to a line that has none.
func (s Scope) Qualify(line string) string {
	if s.Name == "" {
		return line
	}
	return line + " (cluster " + s.String() + ")"
}

// Matches reports whether a cluster is in the scope.
func (s Scope) Matches(cluster Scope) bool {
	matches := func(want, have string) bool { return want == "" || want == have }
	return matches(s.Name, cluster.Name) && matches(s.Branch, cluster.Branch) && matches(s.Path, cluster.Path)
}

var scopeSuffix = regexp.MustCompile(`\s*\((?i:cluster)\s+([^\s@:]+)(?:@([^\s:]+))?(?::(.+))?\)$`)

// CutScope splits a line or a value into its scope and the rest.
func CutScope(text string) (rest string, scope Scope) {
	match := scopeSuffix.FindStringSubmatch(text)
	if match == nil {
		return text, Scope{}
	}
	return strings.TrimSuffix(text, match[0]), Scope{Name: match[1], Branch: match[2], Path: match[3]}
}
