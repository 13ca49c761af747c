package convert

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/traefikapi"
	"github.com/mainstay-cluster/mainstay/internal/redact"
	"github.com/mainstay-cluster/mainstay/manifest/encrypted"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/source/compose/project"
)

// traefikLabel is a label of a service. Its value may be secret, so no message repeats it.
type traefikLabel struct {
	key   project.Key
	value string
	items []string // of a list in a file, which may have commas
}

// list returns the items of a value with commas.
func (l traefikLabel) list() (items []string) {
	if l.items != nil {
		return l.items
	}
	for item := range strings.SplitSeq(l.value, ",") {
		item = strings.TrimSpace(item)
		if item != "" {
			items = append(items, item)
		}
	}
	return items
}

// traefikSection holds the labels of one router, service or middleware.
type traefikSection struct {
	name    string                  // in lower case
	key     project.Key             // of its first label
	owner   *service                // the service that has the labels
	options map[string]traefikLabel // by the rest of the label's name, in lower case
	isFile  bool                    // it is in a file of Traefik's instead
}

// objectName returns the name of the section's object.
func (t *traefikSection) objectName() string {
	if t.isFile {
		return t.name + fileSuffix
	}
	return objectName(t.name)
}

// sorted returns the names of the options.
func (t *traefikSection) sorted() []string { return sortedKeys(t.options) }

func (t *traefikSection) equal(other *traefikSection) bool {
	return maps.EqualFunc(t.options, other.options, func(a, b traefikLabel) bool { return a.value == b.value })
}

// labelReader collects the sections of a project, in the order of its services. A name may repeat.
type labelReader struct {
	*report
	defaults func() TraefikDefaults

	routers, services, middlewares []*traefikSection
	withoutRouter                  []*service // the services with traefik.enable, but without a router
}

// allLabels returns the labels and deploy.labels of a service, sorted by name.
func allLabels(s *service) (labels []traefikLabel) {
	add := func(key project.Key, values map[string]string) {
		for name, value := range values {
			labels = append(labels, traefikLabel{key: key.Child(name), value: strings.TrimSpace(value)})
		}
	}
	add(s.key.Child("labels"), s.Labels)
	add(s.key.Child("deploy", "labels"), s.deploy().Labels)
	slices.SortFunc(labels, func(a, b traefikLabel) int {
		return cmp.Or(strings.Compare(a.name(), b.name()), slices.Compare(a.key, b.key))
	})
	return labels
}

// name returns the label's name in lower case.
func (l traefikLabel) name() string { return strings.ToLower(l.key[len(l.key)-1]) }

// leftoverLabel matches labels that guard nothing, and that Traefik 2 and 3 ignore.
var leftoverLabel = regexp.MustCompile(`^traefik\.(port|protocol|backend|frontend\.rule|certificatesresolvers\..*)$`)

var (
	// traefik1Label matches the labels of Traefik 1, which may name a segment.
	traefik1Label = regexp.MustCompile(
		`^traefik\.([\w-]+\.)?(port|protocol|weight|domain|backend|(backend|frontend)\..+)$`)
	// traefik1Guard matches those of them that may restrict access.
	traefik1Guard = regexp.MustCompile(
		`(backend|frontend)\..*(auth|whitelist|allow(list|edhosts)|entrypoints|passtls|ratelimit|maxconn)`)
)

// isIgnored reports whether a label of Traefik 1 guards nothing, and the tree's Traefik ignores it.
func (r *labelReader) isIgnored(l traefikLabel) bool {
	return traefik1Label.MatchString(l.name()) && !traefik1Guard.MatchString(l.name()) && r.defaults().IsCurrent
}

// readLabels adds the labels of a service, unless they are disabled.
func (r *labelReader) readLabels(s *service) {
	labels := slices.DeleteFunc(allLabels(s), func(l traefikLabel) bool { return !isTraefikLabel(l.name()) })
	var enable *traefikLabel
	for i, l := range labels {
		if i > 0 && l.name() == labels[i-1].name() && l.value != labels[i-1].value {
			r.refuse(object.CodeConflict, l.key, "is also set by %s, with another value: remove one", labels[i-1].key)
		}
		if l.name() == "traefik.enable" {
			enable = &l
		}
	}
	if enable != nil && !enable.isTrue(r.report) {
		return
	}
	routers, problems := len(r.routers), len(r.problems)
	isCurrent := func(l traefikLabel) bool { return strings.HasPrefix(l.name(), "traefik.http.") }
	hasCurrent := slices.ContainsFunc(labels, isCurrent)
	for _, l := range labels {
		if hasCurrent && leftoverLabel.MatchString(l.name()) || r.isIgnored(l) {
			r.note(object.CodeNoEffect, l.key, "has no effect, as in Traefik 2 and 3: remove it")
			continue
		}
		r.readLabel(s, l)
	}
	switch hasRouter := len(r.routers) > routers; {
	case hasRouter && enable == nil && !r.defaults().ExposesByDefault:
		r.refuse(object.CodeMissingField, r.routers[routers].key, "whether Traefik publishes this depends on its "+
			"own configuration: add the label traefik.enable=true, or traefik.enable=false")
	case !hasRouter && enable != nil && s.pod != nil && len(r.problems) == problems:
		r.withoutRouter = append(r.withoutRouter, s)
	}
}

// unreadableOption matches the options of a middleware that become a Secret, or never become an object.
var unreadableOption = regexp.MustCompile(`^(basicauth\.users(file)?$|digestauth\.|plugin\.)`)

func (r *labelReader) readLabel(s *service, l traefikLabel) {
	parts := append(strings.SplitN(l.name(), ".", 5)[1:], "", "", "")
	protocol, kind, name, option := parts[0], parts[1], parts[2], parts[3]
	sections := map[string]*[]*traefikSection{
		"routers": &r.routers, "services": &r.services, "middlewares": &r.middlewares,
	}[kind]
	isReadable := kind != "middlewares" || !unreadableOption.MatchString(option)
	switch {
	case l.name() == "traefik.enable":
	case protocol == "docker" || protocol == "swarm":
		r.note(object.CodeNoEffect, l.key, "has no effect: routers reach a service on any network")
	case (protocol == "tcp" || protocol == "udp") && kind == "routers":
		r.note(object.CodeNoEffect, l.key, "the router %s is not served, because routers serve only HTTP: publish "+
			"the port under ports if everybody may reach it", display.Printable(name))
		r.setNoteSubject(source.SubjectRoute, display.Printable(name))
	case protocol == "tcp" || protocol == "udp":
		r.note(object.CodeNoEffect, l.key, "has no effect: routers serve only HTTP")
	case protocol == "tls" && kind == "options" && name != traefikapi.TraefikDefault: // all routers use the default
		r.note(object.CodeNoEffect, l.key, "has no effect: a router that uses these options needs a TLSOption of that "+
			"name in the namespace default")
	case protocol != "http" || sections == nil || name == "" || option == "":
		r.refuse(object.CodeUnsupportedField, l.key, "is not a label of Traefik 2 or 3: use labels such as "+
			"traefik.http.routers.NAME.rule, also for what guards the site")
	case isReadable && encrypted.HasPlaceholder(l.value):
		r.refuse(object.CodeInvalidValue, l.key, "has an encrypted value, but routes are readable: "+
			"write it in plain text")
	case isReadable && r.hasCredential(l):
		r.refuse(object.CodeInvalidValue, l.key, "%s", variableInRoute)
	default:
		if n := len(*sections); n == 0 || (*sections)[n-1].owner != s || (*sections)[n-1].name != name {
			t := &traefikSection{name: name, key: l.key, owner: s}
			t.options, *sections = map[string]traefikLabel{}, append(*sections, t)
		}
		(*sections)[len(*sections)-1].options[option] = l // the labels are sorted
	}
}

// isTrue returns a label's value as a boolean.
func (l traefikLabel) isTrue(r *report) bool {
	value, err := strconv.ParseBool(l.value)
	if err != nil {
		r.refuse(object.CodeInvalidValue, l.key, "must be true or false")
	}
	return value
}

// number returns a label's value as a number from low to high.
func (l traefikLabel) number(r *report, low, high int64) int64 {
	value, err := strconv.ParseInt(l.value, 10, 64)
	if err != nil || value < low || value > high {
		r.refuse(object.CodeInvalidValue, l.key, "must be a whole number from %d to %d", low, high)
		return low
	}
	return value
}

// groupSections returns the sections of each name. It refuses names that would become the same object, and sections
// of one name that differ.
func (r *routeBuilder) groupSections(sections []*traefikSection) (groups [][]*traefikSection) {
	index := map[string]int{}
	for _, t := range sections {
		switch i, exists := index[objectName(t.name)]; {
		case !exists:
			index[objectName(t.name)], groups = len(groups), append(groups, []*traefikSection{t})
		case groups[i][0].name == t.name && groups[i][0].equal(t):
			groups[i] = append(groups[i], t)
		default:
			r.refuse(object.CodeConflict, t.key, "%s uses this name too: rename one", groups[i][0].key)
		}
	}
	return groups
}

func isCredential(v project.Variable) bool { return redact.IsCredentialVariable(v.Name) }

// hasCredential reports whether a label uses a variable that is named like a credential.
func (r *report) hasCredential(l traefikLabel) bool {
	return slices.ContainsFunc(r.project.VariablesOf(l.key), isCredential)
}

// hasVariable reports whether text, which is a part of a label, contains a value from .env.
func (r *routeBuilder) hasVariable(l traefikLabel, text string) bool {
	return slices.ContainsFunc(r.project.VariablesOf(l.key), func(v project.Variable) bool {
		return v.Value != "" && strings.Contains(text, v.Value)
	})
}
