package project

import (
	"context"
	"maps"
	"path"
	"reflect"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/override"

	"github.com/mainstay-cluster/mainstay/internal/lists"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/limits"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// sections are the keys of a project that hold named things.
var sections = []string{"services", "volumes", "networks", "secrets", "configs", "models", "jobs"}

// fileWork is the least work that a use of a file counts as, so that files that include each other twice find an end.
const fileWork = 100

// readFiles returns the merged documents of files.
func (r *reader) readFiles(ctx context.Context, files []reference, s scope) *node {
	merged := newObject(r.Place(nil))
	for i, file := range files {
		documents := r.parse(ctx, file)
		for _, name := range []string{file.name, r.RealPath(file.name)} {
			r.Included = lists.AppendNew(r.Included, name)
		}
		if slices.Contains(s.stack, file.name) {
			r.refuse(object.CodeInvalidReference, file.key, file.at, "the files include each other: remove one include")
			continue
		}
		for j, v := range documents {
			if ctx.Err() != nil || !r.spend(file.at.place, fileWork) {
				return merged
			}
			d := &document{file: file.name, scope: s, isOverride: i+j > 0}
			r.prepare(d, v)
			r.applyIncludes(ctx, d)
			for _, name := range d.get("services").names() {
				r.applyExtends(ctx, d, name, nil)
			}
			merged = r.merge(merged, d.node, d.resets)
		}
	}
	defaultContexts(merged, s.dir)
	return merged
}

// merge returns base with the values of over. It removes the keys in resets from base first. Both are projects.
func (r *reader) merge(base, over *node, resets []Key) *node {
	work := 0
	for _, n := range []*node{base, over} {
		n.walk(nil, func(_ Key, below *node) { work += 1 + len(below.items)*len(below.items)/maxItems })
	}
	if !r.spend(over.place, work) {
		return base
	}
	kept := attach(base.raw(), nil, []*node{base})
	for _, key := range resets {
		if len(key) > 0 {
			delete(kept.get(key[:len(key)-1]...).fieldsOrNil(), key[len(key)-1])
		}
	}
	raw, ok := r.try(over, func(raw map[string]any) (map[string]any, error) {
		raw, err := override.Merge(kept.raw().(map[string]any), raw)
		if err != nil {
			return nil, err
		}
		return override.EnforceUnicity(raw)
	})
	if !ok {
		return base
	}
	return attach(raw, nil, []*node{kept, over})
}

// mergeEntry is like merge for one entry of a section, such as a service. The result has the place of over.
func (r *reader) mergeEntry(key Key, base, over *node, resets []Key) *node {
	wrap := func(n *node) *node {
		section := &node{fields: map[string]*node{key[1]: n}, place: n.place}
		return &node{fields: map[string]*node{key[0]: section}, place: n.place}
	}
	merged := r.merge(wrap(base), wrap(over), resets).get(key...)
	if merged == nil || merged == base {
		return over
	}
	merged.place = over.place
	return merged
}

// applyIncludes adds the contents of the projects that a document includes.
func (r *reader) applyIncludes(ctx context.Context, d *document) {
	includes := d.get("include").list()
	delete(d.fields, "include")
	for i, include := range includes {
		imported := r.readInclude(ctx, d, Key{"include"}.Child(i), include)
		for _, section := range sections {
			for _, name := range imported.get(section).names() {
				if d.get(section).fieldsOrNil() == nil {
					d.fields[section] = newObject(imported.get(section).place)
				}
				n, own := imported.get(section, name), d.get(section, name)
				if own != nil && !reflect.DeepEqual(own.raw(), n.raw()) {
					n = r.mergeEntry(Key{section, name}, n, own, d.resets)
				}
				d.get(section).fields[name] = n
			}
		}
		if settings := imported.get(ExtensionKey); settings != nil {
			const text = ExtensionKey + ": has no effect in an included file: move it to the project's own file"
			r.note(object.CodeNoEffect, settings.place, text)
		}
	}
}

// readInclude returns an included project, or nil.
func (r *reader) readInclude(ctx context.Context, d *document, key Key, include *node) *node {
	var files []reference
	for _, n := range include.get("path").list() {
		if isRemote(n.text()) {
			r.refuse(object.CodeUnsupportedValue, key, n, "remote files are not read: copy them into the repository")
			return nil
		}
		files = append(files, reference{resolve(d.scope.dir, n.text()), key, n})
	}
	if len(files) == 0 || len(d.scope.stack) > limits.DirDepth {
		r.refuse(object.CodeInvalidValue, key, include, "needs a path, at most %d includes deep", limits.DirDepth)
		return nil
	}
	dir := path.Dir(files[0].name)
	if n := include.get("project_directory"); n != nil {
		dir = resolve(d.scope.dir, n.text())
	}
	s := scope{dir: dir, variables: maps.Clone(d.scope.variables), envFile: d.scope.envFile}
	r.spend(include.place, len(s.variables))
	if include.get("env_file") == nil {
		s = r.newScope(ctx, dir, s.variables)
		r.noteIgnoredEnvFile(s)
	}
	own := variables{}
	for _, n := range include.get("env_file").list() {
		if name := r.replaceDotEnv(resolve(d.scope.dir, n.text())); name != "/dev/null" {
			name = r.replaceIgnored(ctx, name, n)
			r.checkFile(r.readEnvFile(ctx, envFile{name: name, into: own, outer: s.variables}), key, n, name)
		}
	}
	addMissing(s.variables, own)
	addMissing(r.included, s.variables)
	s.stack = append(slices.Clone(d.scope.stack), d.file)
	return r.readFiles(ctx, files, s)
}

func isRemote(name string) bool {
	return strings.Contains(name, "://") || strings.HasPrefix(name, "git@")
}

// applyExtends merges a service of a document into the one that it extends, and returns the result. visiting holds the
// places of the extends that have led here.
func (r *reader) applyExtends(ctx context.Context, d *document, name string, visiting []source.Place) *node {
	service, key := d.get("services", name), Key{"services", name, "extends"}
	extends := service.get("extends")
	if extends == nil {
		return service
	}
	if slices.Contains(visiting, service.place) || len(visiting) > limits.Nesting {
		r.refuse(object.CodeInvalidReference, key, extends, "the services extend each other: remove one extends")
		return nil
	}
	from, baseName := d, extends.get("service").text()
	if file := extends.get("file"); file != nil {
		from = r.readBase(ctx, d, reference{resolve(d.scope.dir, file.text()), key.Child("file"), file}, baseName)
	}
	if from != nil && from.get("services", baseName) == nil {
		r.refuseReference(key, extends, "service", baseName, from.get("services").names())
	} else if from != nil {
		if base := r.applyExtends(ctx, from, baseName, append(visiting, service.place)); base != nil {
			service = r.mergeEntry(key[:2], base, service, d.resets)
			if from == d && d.user == "" {
				r.addUnset(name, r.unset[baseName])
			}
		}
	}
	delete(service.fields, "extends")
	d.get("services").fields[name] = service
	return service
}

// readBase returns a service of another file as a document, with those of that file that it extends. The other services
// may use variables that the project lacks. It returns nil if the file cannot be read.
func (r *reader) readBase(ctx context.Context, from *document, file reference, service string) *document {
	documents := r.parse(ctx, file)
	if len(documents) == 0 && !slices.Contains(r.Files, file.name) || !r.spend(file.at.place, fileWork) {
		return nil
	}
	d := &document{file: file.name, scope: from.scope, user: from.serviceOf(file.key)}
	d.scope.dir = path.Dir(file.name)
	needed := &yamltree.Value{Type: yamltree.Object}
	for _, v := range documents {
		for name := service; needed.Get(name) == nil && v.Get("services").Get(name) != nil; {
			key, value := v.Get("services").Find(name)
			if value.Type == yamltree.Null { // it adds nothing
				value = &yamltree.Value{Type: yamltree.Object, Position: value.Position}
			}
			needed.Keys, needed.Items = append(needed.Keys, key), append(needed.Items, value)
			extends := value.Get("extends")
			name = yamltree.StringOf(extends) + yamltree.StringOf(extends.Get("service"))
			if extends.Get("file") != nil {
				break
			}
		}
	}
	root := &yamltree.Value{Type: yamltree.Object}
	root.Set("services", needed)
	r.prepare(d, root)
	return d
}
