package convert

import (
	"regexp"
	"strings"

	"github.com/mainstay-cluster/mainstay/manifest/encrypted"
)

// TraefikDefaults are the settings of Traefik that labels rely on, also those of other projects.
type TraefikDefaults struct {
	EntryPoints      map[string]int32 // the node's port by the name in lower case; 0 if it is not public
	ExposesByDefault bool
	IsCurrent        bool   // it is known to be Traefik 2 or 3
	DefaultRule      string // a template
	// Binding is set if an entry point guards its sites or keeps them private. Every router then depends on it.
	Binding map[string]EntryPoint `json:",omitempty"`
}

// defaults returns the settings of the project's own Traefik, or else of the tree's only one. Call it only if a label
// would be refused without them: the project is then rendered a second time.
func (r *routeBuilder) defaults() TraefikDefaults {
	if r.exports.traefik != nil {
		return *r.exports.traefik
	}
	r.exports.needsTraefik = true
	if r.imports.Traefik != nil {
		return *r.imports.Traefik
	}
	return TraefikDefaults{}
}

// portOf returns the public port of an entry point, or 0.
func (r *routeBuilder) portOf(entryPoint string) int32 {
	name := strings.ToLower(entryPoint)
	if port, isKnown := r.traefik.EntryPoints[name]; isKnown {
		return port
	}
	if port := usualPort(name); port != 0 {
		return port
	}
	return r.defaults().EntryPoints[name]
}

// setDefaultRule records providers.docker.defaultRule, unless it may have a secret.
func (t *traefikSetup) setDefaultRule(l traefikLabel) {
	if !encrypted.HasPlaceholder(l.value) && !t.hasCredential(l) {
		t.DefaultRule = strings.ReplaceAll(l.value, `\"`, `"`)
	}
}

var (
	// nameInRule matches the actions of a default rule that stand for a name.
	nameInRule = regexp.MustCompile(`\{\{ *(normalize +)?` +
		`(\.Name|\.ContainerName|\(?index \.Labels "com\.docker\.compose\.(?:service|project)"\)?) *\}\}`)
	notInHost = regexp.MustCompile(`[^\pL\pN]+`)
)

// defaultRule returns the rule for a router of a service that has none. It returns "" if that is not known.
func (r *routeBuilder) defaultRule(s *service) string {
	normalize := func(name string) string { return strings.Trim(notInHost.ReplaceAllString(name, "-"), "-") }
	rule := nameInRule.ReplaceAllStringFunc(r.defaults().DefaultRule, func(action string) string {
		name := r.project.Name
		switch {
		case strings.Contains(action, ".Name"):
			name = normalize(s.Name + "-" + r.project.Name)
		case strings.Contains(action, ".ContainerName"):
			name = s.dockerName
		case strings.Contains(action, ".service"):
			name = s.Name
		}
		if strings.Contains(action, "normalize") {
			return normalize(name)
		}
		return name
	})
	if strings.Contains(rule, "{{") {
		return ""
	}
	return rule
}
