package convert

import (
	"context"
	"regexp"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/object"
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
	// RuleBinding is like Binding, but only for the routers that use DefaultRule. See readOwnDirectory.
	RuleBinding map[string]EntryPoint `json:",omitempty"`
}

func (t *TraefikDefaults) hasBinding() bool { return t.Binding != nil || t.RuleBinding != nil }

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

// readOwnDirectory looks for the default rule in the project's directory, if Traefik mounts that by its path on the
// host. Only routers without a rule follow the entry points there: an upgrade must not change the routes of the others.
func (t *traefikSetup) readOwnDirectory(ctx context.Context, s *service, mounted []traefikFile) error {
	const usual = "/etc/traefik/traefik"
	static, err := t.ownFiles(ctx, s, usual+".yml", usual+".yaml", usual+".toml")
	settings := settingsOf(s, static)
	if err != nil || !settings.has("providers.docker.defaultrule") {
		return err
	}
	dynamic, err := t.ownFiles(ctx, s, settings["providers.file.directory"].value,
		settings["providers.file.filename"].value)
	if err != nil {
		return err
	}
	files := slices.Concat(mounted, static, dynamic)
	settings = settingsOf(s, files)
	own := &traefikSetup{report: &report{project: t.project}, isOnly: true}
	own.readSettings(s, settings)
	if len(own.problems) > 0 {
		return nil // a guard would be lost
	}
	t.DefaultRule, t.RuleBinding = own.DefaultRule, own.Binding
	if t.fileMiddlewares == nil && t.isOnly {
		own.readFileProvider(s, settings, files)
		t.fileMiddlewares = own.fileMiddlewares
	}
	t.note(object.CodeSubstituted, s.key.Child("volumes"), "the project's directory is mounted by its path on the "+
		"host, so only routers without a rule follow Traefik's settings in it: write a relative path")
	return nil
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
