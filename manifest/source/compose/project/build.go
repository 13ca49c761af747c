package project

import (
	"cmp"
	"strings"

	"github.com/mainstay-cluster/mainstay/manifest/buildcontext"
)

// prepareBuild resolves the context of a service's build, which may be nil, and fills in the arguments that have no
// value.
func (r *reader) prepareBuild(d *document, build *node) {
	if dir := build.get("context"); dir.text() != "" && !buildcontext.IsRemote(dir.text()) {
		dir.scalar = resolve(d.scope.dir, dir.text())
	}
	args := build.get("args")
	if args != nil && args.items != nil {
		items := args.items
		args.items, args.fields = nil, map[string]*node{}
		for _, item := range items {
			name, value, hasValue := strings.Cut(item.text(), "=")
			args.fields[name], item.scalar = item, nil
			if hasValue {
				item.scalar = value
			}
		}
	}
	for name, n := range args.fieldsOrNil() {
		if v, ok := d.scope.variables[name]; ok && n.scalar == nil && len(v.unset) == 0 {
			n.scalar, n.variables = v.value, v.places
		}
	}
}

// defaultContexts gives the builds of a merged project its directory, unless they name another.
func defaultContexts(project *node, dir string) {
	for _, service := range project.get("services").fieldsOrNil() {
		if build := service.get("build"); build.fieldsOrNil() != nil && build.get("context").text() == "" {
			build.fields["context"] = &node{scalar: cmp.Or(dir, "."), place: build.place, isImplied: true}
		}
	}
}

// setBuildSecrets sets the content of the secrets that builds take from variables. A variable that is not set leaves it
// empty: that is no problem for a service whose image is pulled.
func (r *reader) setBuildSecrets(service string) {
	for _, use := range r.root.get("services", service, "build", "secrets").list() {
		name := use.get("source").text()
		secret := r.Secrets[name]
		v, isSet := envFile{outer: r.variables, into: r.included}.lookup(secret.Environment)
		if secret.Environment != "" && isSet && len(v.unset) == 0 {
			secret.Content = r.content(Key{"secrets", name, "environment"})
			r.Secrets[name] = secret
		}
	}
}
