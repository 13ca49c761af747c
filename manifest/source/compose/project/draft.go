package project

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/consts"

	"github.com/mainstay-cluster/mainstay/manifest/encrypted"
	"github.com/mainstay-cluster/mainstay/manifest/source"
)

// Draft is as much of a project as is known before its variables have values. It is only for showing the project to its
// owner. Such a variable stays in the text, as ${NAME}, and invalid values are left out.
type Draft struct {
	*Project
	Uses []Use // one for each variable, sorted by name
	// DotEnvs are the files of variables that services load or mount, and that an envFile replaces.
	DotEnvs []string
	// UnknownPorts has the entries of ports that lack a variable, by service.
	UnknownPorts map[string][]string
}

// Use says how the Compose files use a variable.
type Use struct {
	Name           string
	IsRequired     bool // it has no default
	IsSet          bool
	MustBeReadable bool // it is used where an encrypted value is rejected

	service string
}

// ReadDraft reads a project, whatever its problems are. The result has no services if too little can be read.
func ReadDraft(ctx context.Context, repository *source.Repository, choice Choice) (*Draft, error) {
	r := newReader(repository, choice)
	r.draft = &Draft{Project: r.Project, UnknownPorts: map[string][]string{}}
	_, err := r.read(ctx)
	if _, isInvalid := errors.AsType[source.Problems](err); err != nil && !isInvalid {
		return nil, err
	}
	r.draft.mergeUses(r.variables)
	return r.draft, nil
}

// mergeUses leaves one Use for each variable of the enabled services.
func (d *Draft) mergeUses(set variables) {
	byName := map[string]Use{}
	for _, use := range d.Uses {
		if _, isDisabled := d.DisabledServices[use.service]; isDisabled || use.Name == consts.ComposeProjectName {
			continue
		}
		earlier := byName[use.Name]
		_, use.IsSet = set[use.Name]
		use.IsRequired = use.IsRequired || earlier.IsRequired
		use.MustBeReadable = use.MustBeReadable || earlier.MustBeReadable
		byName[use.Name] = use
	}
	d.Uses = slices.SortedFunc(maps.Values(byName), func(a, b Use) int { return cmp.Compare(a.Name, b.Name) })
}

// addUse does nothing if d is nil.
func (d *Draft) addUse(use Use) {
	if d != nil {
		d.Uses = append(d.Uses, use)
	}
}

// addDotEnv does nothing if d is nil.
func (d *Draft) addDotEnv(name string) {
	if d != nil && !slices.Contains(d.DotEnvs, name) {
		d.DotEnvs = append(d.DotEnvs, name)
	}
}

// interpolate is like that of a reader, but tolerates missing variables, and records how each is used.
func (d *Draft) interpolate(n *node, key Key, template string, vars variables) *node {
	use := Use{MustBeReadable: mustBeReadable(key, template)}
	if len(key) > 2 && key[0] == "services" {
		use.service = key[1]
	}
	e := expansion{keepsMissing: true, lookup: func(name string) (variable, bool) {
		use.Name = name
		d.addUse(use)
		v := vars[name]
		return v, v.value != "" && !encrypted.HasPlaceholder(v.value)
	}}
	if e.expand(template, 0) != nil {
		return nil
	}
	for _, m := range e.missing {
		use.Name, use.IsRequired = m.name, true
		d.addUse(use)
	}
	if len(e.missing) > 0 && use.service != "" && key[2] == "ports" {
		d.UnknownPorts[use.service] = append(d.UnknownPorts[use.service], e.text.String())
		return nil
	}
	if len(e.missing) > 0 && key.matches("name") {
		return nil
	}
	n.scalar = e.text.String()
	return n
}

// mustBeReadable adds to mayBeEncrypted what package convert refuses: the settings of builds and the rules of routes.
func mustBeReadable(key Key, template string) bool {
	if !mayBeEncrypted(key, template) {
		return true
	}
	isRule := strings.HasSuffix(key[len(key)-1], ".rule") || strings.Contains(template, ".rule=")
	return key[2] == "build" || key[2] == "labels" && isRule
}
