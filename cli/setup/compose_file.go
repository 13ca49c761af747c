package setup

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/mainstay-cluster/mainstay/cli/setup/hosting"
	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/manifest/source/compose/project"
)

// productionFile is the Compose file that `init` writes beside those of the developers.
const productionFile = "compose.production.yaml"

// newService is a service that `init` writes for a Dockerfile. Its paths are relative to the Compose file.
type newService struct {
	hosting.App
	name, context, dockerfile string
	isPublished               bool
	dotEnv                    string // the file that it takes its variables from, or ""
}

func (r *Repository) readHosting(ctx context.Context, dir string) hosting.App {
	return hosting.Read(func(name string) []byte { return r.read(ctx, path.Join(dir, name)) })
}

// newServices returns a service for each of the application's Dockerfiles, for a Compose file in dir.
func (in *initializer) newServices(ctx context.Context, found *Repository, dir string) (all []newService) {
	dockerfiles := found.OwnProject.Dockerfiles
	for _, dockerfile := range dockerfiles {
		if len(dockerfiles) > 1 {
			if answer, _ := in.choose("Deploy "+dockerfile+"?", "yes", "no"); answer != 0 {
				continue
			}
		}
		context, home := found.contextOf(ctx, dockerfile, in.path), path.Dir(dockerfile)
		if len(dockerfiles) == 1 && !found.hasSourceCode(home) {
			home = context
		}
		s := newService{App: found.readHosting(ctx, home), name: "web", isPublished: len(dockerfiles) == 1}
		s.context, s.dockerfile = relativePath(dir, context), relativePath(context, dockerfile)
		s.Port = cmp.Or(s.Port, found.portOf(ctx, dockerfile))
		if home != in.path {
			s.name = composeview.ObjectName(path.Base(home))
		}
		if slices.ContainsFunc(all, func(other newService) bool { return other.name == s.name }) {
			s.name = composeview.ObjectName(home)
		}
		dotEnv := path.Join(home, project.DotEnv)
		if s.File != hosting.KamalFile && len(in.listedVariables(dotEnv)) > 0 {
			s.dotEnv = relativePath(dir, dotEnv)
		}
		all = append(all, s)
	}
	return all
}

// composeText returns the keys services and volumes. more holds further entries of services.
func composeText(services []newService, more string) string {
	text := "services:\n"
	var volumes []string
	for _, s := range services {
		lines := slices.Concat(s.buildLines(), s.portLines(), s.variableLines(), s.volumeLines())
		text += "  " + s.name + ":\n    " + strings.Join(lines, "\n    ") + "\n"
		for _, mount := range s.Volumes {
			if name, _, _ := strings.Cut(mount, ":"); !strings.Contains(name, "/") {
				volumes = append(volumes, "  "+quoted(name)+":\n")
			}
		}
	}
	text += more
	switch {
	case len(volumes) > 0:
		text += "volumes:\n" + strings.Join(slices.Compact(slices.Sorted(slices.Values(volumes))), "")
	case len(services) > 0:
		text += "# volumes:\n#   data:\n"
	}
	return text
}

var plainWord = regexp.MustCompile(`^[A-Za-z_./][\w./-]*$`)

// quoted returns a name or a path as YAML that Compose takes literally.
func quoted(text string) string {
	if plainWord.MatchString(text) {
		return text
	}
	return quotedValue(text)
}

func quotedValue(text string) string { return strconv.Quote(strings.ReplaceAll(text, "$", "$$")) }

// buildLine returns the key build. more are further entries of it.
func buildLine(context, dockerfile string, more ...string) string {
	if dockerfile != "" && dockerfile != "Dockerfile" {
		more = slices.Insert(more, 0, "dockerfile: "+quoted(dockerfile))
	}
	if len(more) == 0 {
		return "build: " + quoted(context)
	}
	return fmt.Sprintf("build: {context: %s, %s}", quoted(context), strings.Join(more, ", "))
}

func (s newService) buildLines() []string {
	return []string{buildLine(s.context, s.dockerfile), "restart: unless-stopped"}
}

func (s newService) portLines() []string {
	example := fmt.Sprintf("# x-mainstay: {host: www.example.com, port: %d}", cmp.Or(s.Port, 8080))
	switch {
	case len(s.Hosts) > 0:
		var hosts []string
		for _, host := range s.Hosts {
			hosts = append(hosts, quoted(host))
		}
		return []string{fmt.Sprintf("x-mainstay: {host: [%s], port: %d}", strings.Join(hosts, ", "), s.Port)}
	case s.Port != 0 && s.isPublished:
		const hint = "# With a host name instead of ports, it gets HTTPS, and a deploy fails no request:"
		return []string{fmt.Sprintf(`ports: ["%d:%[1]d"]`, s.Port), hint, example}
	}
	return []string{"# To serve it, give it a host name, and name the port that it listens on:", example}
}

func (s newService) variableLines() (lines []string) {
	values := map[string]string{}
	for name, value := range s.Env {
		values[name] = quotedValue(value)
	}
	for _, name := range s.Secrets {
		values[name] = strconv.Quote("${" + name + "}")
	}
	for _, name := range slices.Sorted(maps.Keys(values)) {
		lines = append(lines, "  "+quoted(name)+": "+values[name])
	}
	if lines != nil {
		lines = slices.Insert(lines, 0, "environment:")
	}
	if s.dotEnv == "" {
		return append(lines, "# This passes it all variables of the project's envFile:", "# env_file: .env")
	}
	return append(lines, "env_file: "+quoted(s.dotEnv))
}

func (s newService) volumeLines() []string {
	lines := []string{"# Files that it writes outside a volume are lost with each deploy."}
	if len(s.Volumes) == 0 {
		return append(lines, `# volumes: ["data:/app/data"]`)
	}
	lines = append(lines, "volumes:")
	for _, mount := range s.Volumes {
		lines = append(lines, "  - "+quoted(mount))
	}
	return lines
}
