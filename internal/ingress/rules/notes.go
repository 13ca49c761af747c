package rules

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	networkingv1 "k8s.io/api/networking/v1"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/ingress"
)

// legacyPrefix is the prefix that ingress-nginx used before nginxPrefix. ingress-nginx now ignores such annotations,
// but many charts set both.
const legacyPrefix = "ingress.kubernetes.io/"

// accessControlAnnotation matches the names of annotations that restrict access.
var accessControlAnnotation = regexp.MustCompile(`^(auth-|limit-)|-source-range$`)

// legacyProblem returns why the annotation legacyPrefix+name cannot safely be ignored, or "" if it can.
func legacyProblem(ing *networkingv1.Ingress, name string) string {
	for _, current := range []string{name, strings.Replace(name, "whitelist", "allowlist", 1)} {
		if _, set := ing.Annotations[nginxPrefix+current]; set {
			return ""
		}
	}
	switch {
	case readerOf(name) == nil:
		return unsupported
	case accessControlAnnotation.MatchString(name):
		return "has an obsolete prefix and would not protect the site: rename it to " + nginxPrefix + name
	}
	return ""
}

// Notes returns the parts of an Ingress that are valid, but probably do not do what they are meant to.
func Notes(ing *networkingv1.Ingress) (notes []Problem) {
	s, _ := settingsOf(ing)
	for _, key := range slices.Sorted(maps.Keys(ing.Annotations)) {
		if text := s.annotationNote(ing, key); text != "" {
			notes = append(notes, Problem{Field: annotationField(key), Message: text})
		}
	}
	for _, host := range Hosts(ing) {
		for _, route := range s.routes(ing, host) {
			if text := pathNote(&route); text != "" {
				notes = append(notes, Problem{Field: route.Field + ".path", Message: text})
			}
		}
	}
	return notes
}

func (s *settings) annotationNote(ing *networkingv1.Ingress, key string) string {
	if name, legacy := strings.CutPrefix(key, legacyPrefix); legacy && legacyProblem(ing, name) == "" {
		switch current, set := ing.Annotations[nginxPrefix+name]; {
		case !set:
			return "has no effect, as in ingress-nginx: only annotations that begin with " + nginxPrefix + " apply"
		case strings.TrimSpace(current) != strings.TrimSpace(ing.Annotations[key]):
			return "has no effect: " + nginxPrefix + name + " takes precedence, and has a different value"
		}
	}
	if name, nginx := strings.CutPrefix(key, nginxPrefix); nginx && slices.Contains(authTuning, name) {
		return "has no effect: routers ask the authentication service about every request"
	}
	_, hasEnableCORS := ing.Annotations[nginxPrefix+"enable-cors"]
	if strings.HasPrefix(key, nginxPrefix+"cors-") && !hasEnableCORS {
		return "has no effect without " + nginxPrefix + `enable-cors: "true"`
	}
	if key == nginxPrefix+"rewrite-target" {
		return s.missingCaptureGroupNote(ing)
	}
	return ""
}

// missingCaptureGroupNote returns a note if rewrite-target refers to a capture group that none of the paths has.
func (s *settings) missingCaptureGroupNote(ing *networkingv1.Ingress) string {
	maxGroups := 0
	for _, host := range Hosts(ing) {
		for _, route := range s.routes(ing, host) {
			if compiled, err := regexp.Compile(route.Path); err == nil {
				maxGroups = max(maxGroups, compiled.NumSubexp())
			}
		}
	}
	for _, reference := range groupReference.FindAllString(s.rewriteTarget, -1) {
		if int(reference[1]-'0') > maxGroups {
			return reference + " is always empty, because no path has that many capture groups: " +
				"to strip a prefix, write the path as /prefix(/|$)(.*) and the target as /$2"
		}
	}
	return ""
}

func pathNote(route *Route) string {
	path := route.Rule.Match.Path
	if path.Type == ingress.Regex {
		return ""
	}
	if strings.Contains(path.Value, "//") {
		return "can never match, because %2F is decoded and // is merged before paths are compared: " +
			"use only the part before the // or %2F, with pathType Prefix"
	}
	if prefix, isPattern := LiteralPrefix(route.Path); isPattern && patternSyntax.MatchString(path.Value) {
		const text = "looks like a pattern, but is compared literally: write %s with pathType Prefix, " +
			`or set %suse-regex: "true"`
		return fmt.Sprintf(text, display.Shorten(prefix), nginxPrefix)
	}
	return ""
}

// patternSyntax matches syntax that is common in regular expressions and globs, and rare in paths.
var patternSyntax = regexp.MustCompile(`[*[{|\\^?]|\.\+|\(\.|\$$`)

// LiteralPrefix reports whether a path looks like a regular expression or a glob. For such a path, prefix is the
// literal part before the pattern begins.
func LiteralPrefix(path string) (prefix string, isPattern bool) {
	if !patternSyntax.MatchString(path) {
		return "", false
	}
	literal := path[:strings.IndexAny(path, `*[{|\^?+($`)]
	return "/" + strings.Trim(strings.TrimSuffix(literal, "."), "/"), true
}
