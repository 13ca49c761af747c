package setup

import (
	"context"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/mainstay-cluster/mainstay/manifest/buildcontext"
	"github.com/mainstay-cluster/mainstay/manifest/source/compose/convert"
	"github.com/mainstay-cluster/mainstay/manifest/source/compose/project"
)

// This file guesses what a container does as it starts. Its results are only warnings.

var (
	startInstruction = regexp.MustCompile(`(?i)^\s*(ENTRYPOINT|CMD)\s`)
	commandWord      = regexp.MustCompile(`[\w./-]+`)
	// migration matches the commands of Rails, Laravel, Django, Prisma, Alembic and others, outside comments and echo.
	migration    = regexp.MustCompile(`^[^#]*(\bmigrate\b|migrations?:run|db:prepare|(alembic|db) upgrade)`)
	printsText   = regexp.MustCompile(`^\s*(echo|printf)\s[^;&|]*$`)
	resetsViews  = regexp.MustCompile(`artisan\s+(view:cache|view:clear|optimize)`)
	laravelViews = regexp.MustCompile(`/storage(/framework(/views)?)?$`)
)

// startLine is a line that a container may run as it starts.
type startLine struct{ place, text string }

func (l startLine) migrates() bool {
	return migration.MatchString(l.text) && !printsText.MatchString(l.text)
}

// checkStarts warns of migrations that get no backup, and of compiled templates that outlive their release.
func (w *warningList) checkStarts(ctx context.Context, p deployedProject, found *Repository) {
	var migrations, storages []string
	for _, name := range p.ServiceNames() {
		s := p.Services[name]
		files := buildFiles(ctx, p.Repository, p.builderOf(s))
		if files == nil || p.isOneOff(s) {
			continue
		}
		lines := found.startLines(ctx, p, s, files)
		if i := slices.IndexFunc(lines, startLine.migrates); i >= 0 {
			migrations = append(migrations, lines[i].place)
		}
		resets := slices.ContainsFunc(lines, func(l startLine) bool { return resetsViews.MatchString(l.text) })
		for i, v := range s.Volumes {
			isKept := !v.ReadOnly && v.Type != types.VolumeTypeTmpfs
			keepsViews := isKept && laravelViews.MatchString(path.Clean(v.Target))
			if keepsViews && !resets && found.isLaravel(ctx, p.builderOf(s), files) {
				storages = append(storages, p.lineOf(name, "volumes", fmt.Sprint(i)))
			}
		}
	}
	if len(migrations) > 0 && p.lacksBackupBeforeMigration() {
		w.add("%s seems to run migrations as a container starts, so the database gets no backup before them. Move "+
			"that command to a service of its own, which has the database in its depends_on. Let the others wait for "+
			"it with `condition: service_completed_successfully`.", listNames(migrations))
	}
	if len(storages) > 0 {
		w.add("%s keeps Laravel's compiled views, so those of a bad release would still serve after a revert. Mount "+
			"only storage/app, with `subpath: app` if the volume has data. Or run `php artisan view:cache` in the "+
			"entrypoint.", listNames(storages))
	}
}

// startLines returns a service's entrypoint and command, those of its Dockerfile, and the scripts that they name.
func (r *Repository) startLines(
	ctx context.Context, p deployedProject, s types.ServiceConfig, files *buildcontext.Selection,
) []startLine {
	lines := []startLine{
		{p.lineOf(s.Name, "entrypoint"), strings.Join(s.Entrypoint, " ")},
		{p.lineOf(s.Name, "command"), strings.Join(s.Command, " ")},
	}
	for _, line := range r.linesOf(ctx, files.DockerfilePath) {
		match := startInstruction.FindStringSubmatch(line.text)
		isReplaced := s.Entrypoint != nil || match != nil && strings.EqualFold(match[1], "CMD") && s.Command != nil
		if match != nil && !isReplaced {
			lines = append(lines, line)
		}
	}
	named := map[string]bool{}
	for _, line := range lines {
		for _, word := range commandWord.FindAllString(line.text, -1) {
			named[path.Base(word)] = true
		}
	}
	for _, name := range r.all {
		isScript := path.Ext(name) == "" || path.Ext(name) == ".sh"
		if isScript && named[path.Base(name)] && files.Has(name) {
			lines = append(lines, r.linesOf(ctx, name)...)
		}
	}
	return lines
}

func (r *Repository) linesOf(ctx context.Context, name string) (lines []startLine) {
	for i, text := range strings.Split(string(r.read(ctx, name)), "\n") {
		lines = append(lines, startLine{fmt.Sprintf("%s:%d", r.files.DisplayPath(name), i+1), text})
	}
	return lines
}

func (r *Repository) isLaravel(ctx context.Context, s types.ServiceConfig, files *buildcontext.Selection) bool {
	dockerfile := string(r.read(ctx, files.DockerfilePath))
	return r.has(path.Join(s.Build.Context, "artisan")) || strings.Contains(dockerfile, "storage/framework")
}

// lineOf returns FILE:LINE for a key of a service.
func (p deployedProject) lineOf(service string, key ...string) string {
	at := p.Place(append(project.Key{"services", service}, key...))
	return fmt.Sprintf("%s:%d", at.Path, at.Line)
}

// lacksBackupBeforeMigration reports whether a project has a database that no one-off service depends on. A database
// in a service's own volume is backed up before each new image.
func (p deployedProject) lacksBackupBeforeMigration() bool {
	return slices.ContainsFunc(p.ServiceNames(), func(database string) bool {
		for _, s := range p.Services {
			_, needsIt := s.DependsOn[database]
			if needsIt && p.isOneOff(s) && p.ServiceSettings(s.Name).Schedule == "" {
				return false
			}
		}
		return convert.IsDatabase(p.Services[database]) && !isCache(p.Services[database])
	})
}
