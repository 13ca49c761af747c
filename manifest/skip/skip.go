// Package skip decides what is not deployed: components that Mainstay has built in, operators that would write to the
// API, and what mainstay.yaml lists. Package resolve removes the objects. Start at Application.
package skip

import (
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/source"
)

// A note of this package has one of these codes. Its Subject is the Name of the component, or the field of the rule.
const (
	CodeBuiltIn  = object.CodeSubstituted
	CodeOperator = object.CodeReadOnlyAPI
	CodeRule     = object.CodeSkipped
)

// Application returns the note that says why an application is skipped, or nil if it is deployed.
func Application(app *source.Application, cluster object.ClusterSpec) *object.Problem {
	note := applicationNote(app, cluster)
	if note != nil {
		note.Object = app.ID.String()
	}
	return note
}

// Project is like Application for a Compose project, which only a rule can skip.
func Project(app *source.Application, cluster object.ClusterSpec) *object.Problem {
	if !slices.ContainsFunc(cluster.Skip, func(rule object.SkipRule) bool { return Matches(rule, app.ID) }) {
		return nil
	}
	return Application(app, cluster)
}

func applicationNote(app *source.Application, cluster object.ClusterSpec) *object.Problem {
	for i, rule := range cluster.Skip {
		byURL := func(o source.Artifact) bool { return matchesURL(rule, o.URL) }
		if Matches(rule, app.ID) || Matches(rule, app.Object.ID) || slices.ContainsFunc(app.Artifacts, byURL) {
			return ruleNote(i, app.Object.Place(""))
		}
	}
	// Directories of this repository beside a known chart may hold the user's own objects.
	var known *Component
	for _, o := range app.Artifacts {
		c := byOrigin(o, cluster)
		if c == nil {
			return nil
		}
		known = c
	}
	if known == nil {
		return nil
	}
	return known.Note(app.Object.Place(""))
}

// Origin is like Application for a part of one: one of its sources, a dependency of its chart, or a remote base.
func Origin(o source.Artifact, at source.Place, cluster object.ClusterSpec) *object.Problem {
	for i, rule := range cluster.Skip {
		if matchesURL(rule, o.URL) {
			return ruleNote(i, at)
		}
	}
	if c := byOrigin(o, cluster); c != nil {
		return c.Note(at)
	}
	return nil
}

// File is like Origin for a file that a kustomization lists as a resource. name is relative to the repository's root.
func File(name string, at source.Place, cluster object.ClusterSpec) *object.Problem {
	for i, rule := range cluster.Skip {
		if pattern, isLocal := strings.CutPrefix(rule.URL, "./"); isLocal && pattern != "" && glob(pattern, name) {
			return ruleNote(i, at)
		}
	}
	return nil
}

// RuleField returns the path of an entry of spec.skip.
func RuleField(i int) string { return fmt.Sprintf("spec.skip[%d]", i) }

func ruleNote(i int, at source.Place) *object.Problem {
	note := at.Problem(CodeRule, "is skipped by %s of %s", RuleField(i), source.ClusterFile)
	note.Subject = RuleField(i)
	return &note
}

// Matches reports whether a rule selects an object or an application.
func Matches(rule object.SkipRule, id source.ID) bool {
	return rule.URL == "" && rule != object.SkipRule{} && glob(rule.Kind, id.Kind) && glob(rule.Group, id.Group) &&
		glob(rule.Namespace, id.Namespace) && glob(rule.Name, id.Name)
}

func matchesURL(rule object.SkipRule, url string) bool {
	return rule.URL != "" && url != "" && glob(rule.URL, url)
}

// glob reports whether text matches a pattern in which * stands for any text. The empty pattern matches everything.
func glob(pattern, text string) bool {
	prefix, rest, hasStar := strings.Cut(pattern, "*")
	if !hasStar {
		return pattern == "" || pattern == text
	}
	text, ok := strings.CutPrefix(text, prefix)
	for ok {
		var part string
		part, rest, hasStar = strings.Cut(rest, "*")
		if !hasStar {
			return strings.HasSuffix(text, part)
		}
		_, text, ok = strings.Cut(text, part)
	}
	return false
}

// matchesAny reports whether text matches one of the space-separated patterns.
func matchesAny(patterns, text string) bool {
	for pattern := range strings.FieldsSeq(patterns) {
		if glob(pattern, text) {
			return true
		}
	}
	return false
}

// byOrigin returns the component that a remote chart or base installs, or nil. A directory of the loaded repository is
// recognized only by the objects in it, since it may also hold the user's own.
func byOrigin(o source.Artifact, cluster object.ClusterSpec) *Component {
	if o.URL == "" {
		return nil
	}
	chart, url := path.Base(o.Chart), strings.ToLower(strings.TrimSuffix(o.URL, ".git")+"/"+o.Path)
	if o.Chart == "" && strings.HasPrefix(url, "oci://") {
		chart, _, _ = strings.Cut(path.Base(o.URL), ":")
	}
	return find(cluster, func(c *Component) bool { return matchesAny(c.charts, chart) || matchesAny(c.urls, url) })
}

// guardSetting matches the settings of an ingress controller that restrict access to all of its sites.
var guardSetting = regexp.MustCompile(`(?i)"(global-auth-url|(white|allow|deny)list-source-range|block-cidrs|` +
	`middlewares|loadBalancerSourceRanges)": ?(\[?"[^"]|\[\{)|\.http\.(middlewares)=|"kind": ?"(Middleware)"`)

// GuardSetting returns the name of a setting in an object's JSON that restricts access to sites, or "". It returns ""
// unless c is an ingress controller.
func (c *Component) GuardSetting(json []byte) string {
	if !c.Ingress {
		return ""
	}
	m := guardSetting.FindSubmatch(json)
	if m == nil {
		return ""
	}
	return string(m[1]) + string(m[4]) + string(m[5])
}

// guardKind matches the names of kinds that may restrict access.
var guardKind = regexp.MustCompile(`Polic(y|ies)$|Auth|Firewall|Middleware|Filter|Constraint|Plugin|TLSOption`)

// MayGuard reports whether objects of a kind may restrict access, so that only a person may decide to skip them.
func MayGuard(group, kind string) bool {
	const harmless = "CiliumL2AnnouncementPolicy CiliumBGPPeeringPolicy SnapshotPolicy ImagePolicy"
	return (guardKind.MatchString(kind) || strings.HasSuffix(group, "gatekeeper.sh")) && !matchesAny(harmless, kind)
}

// IsRuleNote reports whether a note says that an entry of spec.skip selects something.
func IsRuleNote(p object.Problem) bool {
	return p.Code == CodeRule && strings.HasPrefix(p.Subject, "spec.skip[")
}
