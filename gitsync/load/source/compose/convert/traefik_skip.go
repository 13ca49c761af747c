package convert

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/mainstay-cluster/mainstay/gitsync/load/filetree"
	"github.com/mainstay-cluster/mainstay/gitsync/load/skip"
	"github.com/mainstay-cluster/mainstay/gitsync/load/source"
	"github.com/mainstay-cluster/mainstay/gitsync/load/source/compose/project"
	"github.com/mainstay-cluster/mainstay/internal/ingress/rules"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// traefikSetup is what a project's own Traefik says about routes.
type traefikSetup struct {
	skipped          []*service       // they have no Pod, but their labels count
	entryPoints      map[string]int32 // the node's port by the name in lower case; 0 if it is not public
	exposesByDefault bool
	withoutRouter    []*service // the services with traefik.enable, but without a router
}

// usualEntryPoints match the names that people give to the entry points for ports 80 and 443.
var usualEntryPoints = map[int32]*regexp.Regexp{
	rules.HTTPPort:  regexp.MustCompile(`^(public|external)?(web|(web)?(http|[iu]nsecure))(80|public|external)?$`),
	rules.HTTPSPort: regexp.MustCompile(`^(public|external)?(web)?(secured?|https|ssl|tls)(443|public|external)?$`),
}

// portOf returns the public port of an entry point, or 0.
func (t *traefikSetup) portOf(entryPoint string) int32 {
	name := strings.ToLower(entryPoint)
	if port, isKnown := t.entryPoints[name]; isKnown {
		return port
	}
	for port, usual := range usualEntryPoints {
		if usual.MatchString(strings.NewReplacer("-", "", "_", "").Replace(name)) {
			return port
		}
	}
	return 0
}

// skipTraefik removes Traefik from the project. It would find no services through Docker's socket, and would take the
// routers' ports.
func (c *converter) skipTraefik(ctx context.Context) error {
	const component = "traefik"
	c.traefik.entryPoints = map[string]int32{}
	for _, name := range slices.Sorted(maps.Keys(c.project.Services)) {
		s := &service{ServiceConfig: c.project.Services[name], key: project.Key{"services", name}}
		if skip.ByImage(s.Image, source.ID{Name: component}, nil, object.ClusterSpec{}) != skip.ByName(component) {
			continue
		}
		settings, err := c.traefikSettings(ctx, s)
		if err != nil {
			return err
		}
		if settings.has("providers.") && !settings.has("providers.docker") && !settings.has("providers.swarm") {
			continue // it reads no labels, and works like any other service
		}
		c.readTraefikSettings(s, settings)
		if slices.Contains(c.cluster.DeployAnyway, component) {
			continue
		}
		c.note(skip.CodeBuiltIn, s.key, "Traefik is skipped: Mainstay's routers serve its labels; if its own "+
			"configuration puts a middleware on an entry point, add that to each router")
		c.Notes[len(c.Notes)-1].Note.Subject = component
		c.traefik.skipped = append(c.traefik.skipped, s)
		c.removeService(name)
	}
	return nil
}

// removeService removes a service from the project, and from the dependencies of the others.
func (c *converter) removeService(name string) {
	p, model := *c.project, *c.project.Project
	model.Services = types.Services{}
	for _, other := range slices.Sorted(maps.Keys(p.Services)) {
		s := p.Services[other]
		if s.NetworkMode == "service:"+name {
			c.refuse(object.CodeInvalidReference, project.Key{"services", other, "network_mode"},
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
	p.Project, c.project = &model, &p
}

// traefikSettings is Traefik's own configuration, by the names of its flags in lower case.
type traefikSettings map[string]traefikLabel

func (t traefikSettings) has(prefix string) bool {
	return slices.ContainsFunc(slices.Collect(maps.Keys(t)), func(name string) bool {
		return strings.HasPrefix(name, prefix)
	})
}

// traefikSettings returns the settings in a service's flags, its environment, and the files that it mounts from Git.
func (c *converter) traefikSettings(ctx context.Context, s *service) (traefikSettings, error) {
	settings := traefikSettings{}
	for name, value := range s.Environment {
		if flag, ok := strings.CutPrefix(name, "TRAEFIK_"); ok && value != nil {
			flag = strings.ToLower(strings.ReplaceAll(flag, "_", "."))
			settings[flag] = traefikLabel{s.key.Child("environment", name), *value}
		}
	}
	for i, arg := range s.Command {
		flag, value, hasValue := strings.Cut(arg, "=")
		if !hasValue && i+1 < len(s.Command) && !strings.HasPrefix(s.Command[i+1], "-") {
			value = s.Command[i+1]
		}
		if flag, ok := strings.CutPrefix(flag, "--"); ok {
			settings[strings.ToLower(flag)] = traefikLabel{s.key.Child("command", i), cmp.Or(value, "true")}
		}
	}
	for i, v := range s.Volumes {
		if v.Type == types.VolumeTypeBind && !path.IsAbs(v.Source) {
			if err := c.readTraefikFiles(ctx, v.Source, s.key.Child("volumes", i), settings); err != nil {
				return nil, err
			}
		}
	}
	for i, ref := range s.Configs {
		key, config := s.key.Child("configs", i), c.project.Configs[ref.Source]
		settings.addFile(config.Content, key)
		if config.File != "" && !path.IsAbs(config.File) {
			if err := c.readTraefikFiles(ctx, config.File, key, settings); err != nil {
				return nil, err
			}
		}
	}
	return settings, nil
}

// readTraefikFiles adds the settings in a file, or in the files of a directory.
func (c *converter) readTraefikFiles(ctx context.Context, name string, key project.Key, into traefikSettings) error {
	entry, err := c.project.Repository.Find(ctx, name)
	files := []filetree.Entry{entry}
	if err == nil && entry.Mode == filetree.ModeDir {
		files, err = c.project.Repository.Walk(ctx, entry, func(filetree.Entry) bool { return false })
	}
	for _, file := range files {
		if err == nil && slices.Contains([]string{".yml", ".yaml", ".toml"}, path.Ext(file.Path)) {
			var text []byte
			text, err = c.project.Repository.Read(ctx, file)
			into.addFile(string(text), key)
		}
	}
	if _, isMissing := errors.AsType[*source.PathError](err); isMissing {
		return nil // as for a file of the node, the note says what to check
	}
	return err
}

// settingLine matches a table of TOML, or a key of TOML or YAML with its indentation and its value.
var settingLine = regexp.MustCompile(`(?m)^( *)(?:\[+([^\]\n]+)\]|["']?([\w.-]+)["']?[ \t]*([:=])[ \t]*([^#\n]*))`)

// addFile adds the settings in a YAML or TOML file. It reads lines, because Traefik's files may be templates.
func (t traefikSettings) addFile(text string, key project.Key) {
	const maxDepth = 16 // none of Traefik's settings is deeper
	var table string
	var parents []string
	var indents []int
	for _, m := range settingLine.FindAllStringSubmatch(text, -1) {
		name, value := table+m[3], strings.Trim(m[5], "\"' \r")
		switch {
		case m[2] != "":
			name, table = m[2], object.Shorten(m[2])+"."
		case m[4] == ":":
			depth, _ := slices.BinarySearch(indents, len(m[1]))
			depth = min(depth, maxDepth)
			indents, parents = append(indents[:depth], len(m[1])), append(parents[:depth], object.Shorten(m[3]))
			name = strings.Join(parents, ".")
		}
		t[strings.ToLower(name)] = traefikLabel{key, value}
	}
}

// globalGuard matches the settings that guard all sites of an entry point, also in YAML's flow style.
var globalGuard = regexp.MustCompile(`(?s)^entrypoints\b.*\b(middlewares|tls\.options)\b|` +
	`^tls\.options\.default\b.*clientauth`)

// readTraefikSettings records the entry points, and refuses guards that would be lost. They cannot be enforced,
// because they also apply to the routers of other projects.
func (c *converter) readTraefikSettings(s *service, settings traefikSettings) {
	refused, problems := map[string]bool{}, len(c.Problems)
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		l, steps := settings[name], strings.Split(name, ".")
		switch {
		case globalGuard.MatchString(name+" "+strings.ToLower(l.value)) && !refused[l.key.String()]:
			refused[l.key.String()] = true
			c.refuse(object.CodeUnsupportedField, l.key, "Traefik is built in, but its setting %s may guard all "+
				"sites and does not carry over: guard each router in its labels, then remove the setting", name)
		case len(steps) == 3 && steps[0] == "entrypoints" && steps[2] == "address":
			c.traefik.entryPoints[steps[1]] = publicPort(s, l.value)
			if publicPort(s, l.value) == 0 && (&traefikSetup{}).portOf(steps[1]) != 0 {
				c.refuse(object.CodeUnsupportedValue, l.key, "the entry point %s is not published on port 80 or 443 "+
					"of all addresses, but routers would serve it there: give private sites an ipallowlist "+
					"middleware, then publish it or remove Traefik", steps[1])
			}
		}
	}
	for _, provider := range []string{"providers.docker", "providers.swarm"} {
		exposes, err := strconv.ParseBool(cmp.Or(settings[provider+".exposedbydefault"].value, "true"))
		isInline := strings.Contains(strings.ToLower(settings[provider].value), "exposedbydefault") // YAML's flow style
		if settings.has(provider) && exposes && err == nil && !isInline {
			c.traefik.exposesByDefault = true
		}
		if l, isSet := settings[provider+".constraints"]; isSet {
			c.refuse(object.CodeUnsupportedField, l.key, "routers publish every service with traefik.enable=true, "+
				"whatever Traefik's constraints: check those labels, then remove the setting")
		}
	}
	for i, p := range s.Ports {
		isWeb := p.Published == "80" || p.Published == "443" || p.Target == 80 || p.Target == 443
		if isWeb && !isAnyAddress(p.HostIP) && len(c.Problems) == problems {
			c.refuse(object.CodeUnsupportedValue, s.key.Child("ports", i), "Traefik listens on one address, but "+
				"routers listen on all: give private sites an ipallowlist middleware, then remove the address")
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
