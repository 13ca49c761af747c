package convert

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/ingress/rules"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/skip"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/source/compose/project"
)

// traefikSetup is what a project's own Traefik says about routes.
type traefikSetup struct {
	*report
	TraefikDefaults
	isPresent       bool
	isOnly          bool                       // the tree has no other Traefik
	skipped         []*service                 // they have no Pod, but their labels count
	fileMiddlewares map[string]*fileMiddleware // by name; nil if it is defined twice
}

// usualEntryPoints match the names that people give to the entry points for ports 80 and 443.
var usualEntryPoints = map[int32]*regexp.Regexp{
	rules.HTTPPort:  regexp.MustCompile(`^(public|external)?(web|(web)?(http|[iu]nsecure))(80|public|external)?$`),
	rules.HTTPSPort: regexp.MustCompile(`^(public|external)?(web)?(secured?|https|ssl|tls)(443|public|external)?$`),
}

// usualPort returns the port that an entry point usually has, or 0. name is in lower case.
func usualPort(name string) int32 {
	for port, usual := range usualEntryPoints {
		if usual.MatchString(strings.NewReplacer("-", "", "_", "").Replace(name)) {
			return port
		}
	}
	return 0
}

// currentImage matches the images of Traefik 2 and 3.
var currentImage = regexp.MustCompile(`traefik:v?[23]\b`)

// skipTraefik removes Traefik from the project. It would find no services through Docker's socket, and would take the
// routers' ports.
func skipTraefik(ctx context.Context, r *report, cluster object.ClusterSpec, imports Imports) (*traefikSetup, error) {
	const component = "traefik"
	names := slices.DeleteFunc(sortedKeys(r.project.Services), func(name string) bool {
		image := r.project.Services[name].Image
		return skip.ByImage(image, source.ID{Name: component}, nil, object.ClusterSpec{}) != skip.ByName(component)
	})
	t := &traefikSetup{report: r, isOnly: imports.Traefik != nil && len(names) == 1}
	for _, name := range names {
		s := &service{ServiceConfig: r.project.Services[name], key: project.Key{"services", name}}
		files, err := t.filesOf(ctx, s)
		if err != nil {
			return nil, err
		}
		settings := settingsOf(s, files)
		if settings.has("providers.") && !settings.has("providers.docker") && !settings.has("providers.swarm") {
			continue // it reads no labels, and works like any other service
		}
		isCurrent := currentImage.MatchString(s.Image) || settings.has("providers.") // Traefik 1 has no such setting
		t.IsCurrent = isCurrent && (t.IsCurrent || !t.isPresent)
		t.isPresent = true
		t.readSettings(s, settings)
		if slices.Contains(cluster.DeployAnyway, component) {
			r.noteProxy(s)
			continue
		}
		t.readFileProvider(s, settings, files)
		advice := "if its own configuration puts a middleware on an entry point, add that to each router"
		if t.Binding != nil {
			advice = "they apply the middlewares of its entry points, and serve only the public ones"
		}
		r.note(skip.CodeBuiltIn, s.key, "Traefik is skipped: Mainstay's routers serve its labels; %s", advice)
		r.notes[len(r.notes)-1].Problem.Subject = component
		t.skipped = append(t.skipped, s)
		t.removeService(name)
	}
	return t, nil
}

// removeService removes a service from the project, and from the dependencies of the others.
func (t *traefikSetup) removeService(name string) {
	p, model := t.project, *t.project.Project
	model.Services = types.Services{}
	for _, other := range sortedKeys(p.Services) {
		s := p.Services[other]
		if s.NetworkMode == "service:"+name {
			t.refuse(object.CodeInvalidReference, project.Key{"services", other, "network_mode"},
				"service %s is skipped, because Traefik is built in: remove this key", name)
			s.NetworkMode = ""
		}
		s.DependsOn = maps.Clone(s.DependsOn)
		delete(s.DependsOn, name)
		s.Links = slices.DeleteFunc(slices.Clone(s.Links), func(link string) bool {
			return link == name || strings.HasPrefix(link, name+":")
		})
		if other != name {
			model.Services[other] = s
		}
	}
	p.Project = &model
}

// traefikSettings is Traefik's own configuration, by the names of its flags in lower case.
type traefikSettings map[string]traefikLabel

func (t traefikSettings) has(prefix string) bool {
	return slices.ContainsFunc(slices.Collect(maps.Keys(t)), func(name string) bool {
		return strings.HasPrefix(name, prefix)
	})
}

// set adds a setting. Lists of middlewares add up, so that no guard is lost.
func (t traefikSettings) set(name string, l traefikLabel) {
	name = strings.ToLower(name)
	if strings.HasSuffix(name, ".middlewares") {
		if strings.HasPrefix(l.value, "[") && strings.HasSuffix(l.value, "]") {
			l.value = l.value[1 : len(l.value)-1]
		}
		if earlier, isSet := t[name]; isSet {
			l.value = earlier.value + "," + l.value
		}
	}
	t[name] = l
}

// settingsOf returns the settings in a service's flags, its environment, and the files that it mounts from Git.
func settingsOf(s *service, files []traefikFile) traefikSettings {
	settings := traefikSettings{}
	for name, value := range s.Environment {
		if flag, ok := strings.CutPrefix(name, "TRAEFIK_"); ok && value != nil {
			flag = strings.ToLower(strings.ReplaceAll(flag, "_", "."))
			settings.set(flag, traefikLabel{key: s.key.Child("environment", name), value: *value})
		}
	}
	for i, arg := range s.Command {
		flag, value, hasValue := strings.Cut(arg, "=")
		if !hasValue && i+1 < len(s.Command) && !strings.HasPrefix(s.Command[i+1], "-") {
			value = s.Command[i+1]
		}
		if flag, ok := strings.CutPrefix(flag, "--"); ok {
			settings.set(flag, traefikLabel{key: s.key.Child("command", i), value: cmp.Or(value, "true")})
		}
	}
	for _, f := range files {
		settings.addFile(string(f.text), f.key)
	}
	return settings
}

// settingLine matches a table of TOML, or a key of TOML or YAML with its indentation and its value.
var settingLine = regexp.MustCompile(`(?m)^( *)(?:\[+([^\]\n]+)\]|["']?([\w.-]+)["']?[ \t]*([:=])[ \t]*([^#\n]*))`)

var (
	// middlewareBlock matches the key middlewares of YAML, with a list on the following lines.
	middlewareBlock = regexp.MustCompile(`(?m)^ *middlewares:[ \t\r]*(#.*)?\n([ \t\r]*(- .*|#.*)?\n)+`)
	blockItem       = regexp.MustCompile(`(?m)^[ \t]*- +([^#\r\n]*)`)
)

// inOneLine returns a match of middlewareBlock with the items behind the key.
func inOneLine(block string) string {
	key, _, _ := strings.Cut(block, ":")
	var items []string
	for _, m := range blockItem.FindAllStringSubmatch(block, -1) {
		items = append(items, m[1])
	}
	return key + ": " + strings.Join(items, ",") + "\n"
}

// addFile adds the settings in a YAML or TOML file. It reads lines, because Traefik's files may be templates.
func (t traefikSettings) addFile(text string, key project.Key) {
	const maxDepth = 16 // none of Traefik's settings is deeper
	var table string
	var parents []string
	var indents []int
	text = middlewareBlock.ReplaceAllStringFunc(text+"\n", inOneLine)
	for _, m := range settingLine.FindAllStringSubmatch(text, -1) {
		name, value := table+m[3], strings.Trim(m[5], "\"' \r")
		switch {
		case m[2] != "":
			name, table = m[2], display.Shorten(m[2])+"."
		case m[4] == ":":
			depth, _ := slices.BinarySearch(indents, len(m[1]))
			depth = min(depth, maxDepth)
			indents, parents = append(indents[:depth], len(m[1])), append(parents[:depth], display.Shorten(m[3]))
			name = strings.Join(parents, ".")
		}
		t.set(name, traefikLabel{key: key, value: value})
	}
}

// globalGuard matches the settings that guard all sites of an entry point, also in YAML's flow style.
var globalGuard = regexp.MustCompile(`(?s)^entrypoints\b.*\b(middlewares|tls\.options)\b|` +
	`^tls\.options\.default\b.*clientauth`)

// isCarriedOver reports whether a match of globalGuard is the middlewares of a known entry point.
func isCarriedOver(setting string, entryPoints map[string]EntryPoint) bool {
	name, isList := strings.CutSuffix(strings.TrimPrefix(setting, "entrypoints."), ".http.middlewares")
	return isList && entryPoints[name].Middlewares != nil
}

// readSettings records the entry points, and refuses guards that would be lost.
func (t *traefikSetup) readSettings(s *service, settings traefikSettings) {
	const lostGuard = "Traefik is built in, but its setting %s may guard all sites and does not carry over: guard " +
		"each router in its labels, then remove the setting"
	refused, problems := map[string]bool{}, len(t.problems)
	all := entryPointsOf(s, settings)
	for _, name := range sortedKeys(settings) {
		l, steps := settings[name], strings.Split(name, ".")
		switch {
		case isCarriedOver(name, all):
			t.restrict(all, object.CodeUnsupportedField, l.key, lostGuard, name)
		case len(steps) == 3 && steps[2] == "asdefault" && all[steps[1]].IsDefault && all[steps[1]].Port == 0 &&
			usualPort(steps[1]) == 0:
			t.restrict(all, object.CodeUnsupportedField, l.key, lostGuard, name)
		case globalGuard.MatchString(name+" "+strings.ToLower(l.value)) && !refused[l.key.String()]:
			refused[l.key.String()] = true
			t.refuse(object.CodeUnsupportedField, l.key, lostGuard, name)
		case len(steps) == 3 && steps[0] == "entrypoints" && steps[2] == "address":
			t.EntryPoints = withEntry(t.EntryPoints, steps[1], publicPort(s, l.value))
			onlyRedirects := settings.has("entrypoints." + steps[1] + ".http.redirections")
			if publicPort(s, l.value) == 0 && usualPort(steps[1]) != 0 && !onlyRedirects {
				t.restrict(all, object.CodeUnsupportedValue, l.key, "the entry point %s is not published on port 80 "+
					"or 443 of all addresses, but routers would serve it there: give private sites an ipallowlist "+
					"middleware, then publish it or remove Traefik", steps[1])
			}
		}
	}
	for _, provider := range []string{"providers.docker", "providers.swarm"} {
		exposes, err := strconv.ParseBool(cmp.Or(settings[provider+".exposedbydefault"].value, "true"))
		isInline := strings.Contains(strings.ToLower(settings[provider].value), "exposedbydefault") // YAML's flow style
		if settings.has(provider) && exposes && err == nil && !isInline {
			t.ExposesByDefault = true
		}
		if l, isSet := settings[provider+".defaultrule"]; isSet {
			t.setDefaultRule(l)
		}
		if l, isSet := settings[provider+".constraints"]; isSet {
			t.refuse(object.CodeUnsupportedField, l.key, "routers publish every service with traefik.enable=true, "+
				"whatever Traefik's constraints: check those labels, then remove the setting")
		}
	}
	for i, p := range s.Ports {
		isWeb := p.Published == "80" || p.Published == "443" || p.Target == 80 || p.Target == 443
		if isWeb && !isAnyAddress(p.HostIP) && len(t.problems) == problems {
			t.restrict(all, object.CodeUnsupportedValue, s.key.Child("ports", i), "Traefik listens on one address, "+
				"but routers listen on all: give private sites an ipallowlist middleware, then remove the address")
		}
	}
}

func isAnyAddress(host string) bool { return host == "" || host == "0.0.0.0" || host == "::" }

// publicPort returns the port of all the node's addresses that leads to an entry point's address, or 0.
func publicPort(s *service, address string) int32 {
	host, port, _ := net.SplitHostPort(strings.TrimSuffix(address, "/tcp"))
	public := ""
	if s.NetworkMode == "host" {
		public = port
	}
	for _, p := range s.Ports {
		if fmt.Sprint(p.Target) == port && isAnyAddress(p.HostIP) && public != "80" && public != "443" {
			public = p.Published
		}
	}
	if !isAnyAddress(host) {
		return 0
	}
	return map[string]int32{"80": rules.HTTPPort, "443": rules.HTTPSPort}[public]
}
