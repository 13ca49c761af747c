package setup

import (
	"cmp"
	"context"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/manifest/source/compose/convert"
	"github.com/mainstay-cluster/mainstay/manifest/source/compose/project"
)

// This file finds what makes a Compose file look like the developers' own. Those are guesses, so they only warn.

var (
	modeVariable       = regexp.MustCompile(`(^|_)(ENV|ENVIRONMENT|MODE)$`)
	debugVariable      = regexp.MustCompile(`(^|_)DEBUG$`)
	developmentCommand = regexp.MustCompile(`runserver|--reload|--watch|nodemon|[ :"]dev\b`)
	commandLine        = regexp.MustCompile(`(?m)^\s*CMD\s.*`)

	// These have the counterpart of each value that turns on a mode for development.
	productionModes = map[string]string{
		"dev": "prod", "development": "production", "Development": "Production", "local": "production",
	}
	productionSwitches = map[string]string{"1": "0", "true": "false", "True": "False"}
)

// developmentSign is a setting that production rarely has.
type developmentSign struct {
	fact  string // follows the service's name
	reset string // the line of an override file that removes it, or ""
}

// developmentSigns returns the signs of a project as phrases, and the entries of services that would reset them.
func developmentSigns(ctx context.Context, d *project.Draft) (facts []string, overrides string) {
	for _, name := range d.ServiceNames() {
		var resets string
		for _, sign := range signsOf(ctx, d, d.Services[name]) {
			facts = append(facts, name+" "+sign.fact)
			if sign.reset != "" {
				resets += "    " + sign.reset + "\n"
			}
		}
		if resets != "" {
			overrides += "  " + quoted(name) + ":\n" + resets
		}
	}
	return facts, overrides
}

func signsOf(ctx context.Context, d *project.Draft, s types.ServiceConfig) (signs []developmentSign) {
	if publishesDatabase(d, s) {
		signs = append(signs, developmentSign{"publishes a database's port", "ports: !reset []"})
	}
	signs = append(signs, modeSigns(s)...)
	if s.Build == nil {
		return signs
	}
	if isForDevelopment(s.Build.Target) {
		signs = append(signs, developmentSign{"builds the stage " + s.Build.Target, "build: {target: !reset null}"})
	}
	if isForDevelopment(s.Build.Dockerfile) {
		signs = append(signs, developmentSign{fact: "is built from " + s.Build.Dockerfile})
	}
	if word := developmentCommand.FindString(commandOf(ctx, d, s)); word != "" { // only the owner knows a better one
		fact := fmt.Sprintf("has %q in its command", strings.Trim(word, ` :"`))
		signs = append(signs, developmentSign{fact: fact})
	}
	return append(signs, sourceSigns(d, s)...)
}

// commandOf returns the command of a service that is built, as far as its files show it.
func commandOf(ctx context.Context, d *project.Draft, s types.ServiceConfig) string {
	if s.Command != nil || s.Build.Target != "" {
		return strings.Join(s.Command, " ")
	}
	dockerfile, _, _ := d.ReadFile(ctx, path.Join(s.Build.Context, s.Build.Dockerfile)) // lint reports the error
	lines := commandLine.FindAllString(string(dockerfile), -1)
	slices.Reverse(lines)
	return cmp.Or(lines...)
}

func publishesDatabase(d *project.Draft, s types.ServiceConfig) bool {
	isPublic := func(port types.ServicePortConfig) bool { return convert.PublishesDatabase(s, port) }
	return slices.ContainsFunc(s.Ports, isPublic) || convert.IsDatabase(s) && len(unknownPublicPorts(d, s)) > 0
}

func modeSigns(s types.ServiceConfig) []developmentSign {
	var modes, resets []string
	for _, name := range slices.Sorted(maps.Keys(s.Environment)) {
		value, counterpart := ptr.Deref(s.Environment[name], ""), ""
		if modeVariable.MatchString(name) {
			counterpart = productionModes[value]
		} else if debugVariable.MatchString(name) {
			counterpart = productionSwitches[value]
		}
		if counterpart != "" {
			modes = append(modes, name+"="+value)
			resets = append(resets, quoted(name)+": "+quotedValue(counterpart))
		}
	}
	if modes == nil {
		return nil
	}
	reset := "environment: {" + strings.Join(resets, ", ") + "}"
	return []developmentSign{{"has " + strings.Join(modes, " and "), reset}}
}

// sourceSigns finds a mount of the directory that a service is built from. The reset keeps all other mounts.
func sourceSigns(d *project.Draft, s types.ServiceConfig) []developmentSign {
	var kept []string
	mountsSource := false
	for _, v := range s.Volumes {
		isFolder := v.Type == types.VolumeTypeBind && fs.ValidPath(v.Source)
		switch {
		case isFolder && isSourceOf(s, v.Source):
			mountsSource = true
			continue
		case path.Base(v.Target) == "node_modules": // it only keeps the mounted source from hiding the image's
			continue
		case isFolder:
			v.Source = "./" + relativePath(d.Dir, v.Source)
		}
		kept = append(kept, strconv.Quote(strings.TrimPrefix(strings.TrimSuffix(v.String(), ":rw"), ":")))
	}
	if !mountsSource {
		return nil
	}
	reset := "volumes: !override [" + strings.Join(kept, ", ") + "] # add one for uploads, or each deploy loses them"
	return []developmentSign{{"mounts its source code", reset}}
}

func isSourceOf(s types.ServiceConfig, dir string) bool {
	return s.Build != nil && (dir == path.Clean(s.Build.Context) || dir == path.Join(s.Build.Context, "src"))
}
