package load

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/gitsync/load/kustomize"
)

// failure is a known kustomize error. Kustomize's messages have no line numbers and may contain secrets, so only
// selected parts of known messages are shown.
type failure struct {
	matches *regexp.Regexp
	message string // a format string with one verb for each capture group
	// place locates the cause of the error. found holds the capture groups.
	place func(b *build, origins *origins, found []string) (version, bool)
}

// resourceID matches an object's id in kustomize's messages. It captures the kind and the name.
const resourceID = `([A-Za-z0-9]+)\.[^/ ]*/([^ ;"]+?)\.(?:\[noNs\]|[a-z0-9-]+)`

var failures = []failure{
	{
		regexp.MustCompile(`already registered id: ` + resourceID),
		"%s %s is declared twice: kustomize wants to build each object once",
		(*build).second,
	}, {
		regexp.MustCompile(`(?:no matches|unique target).* for (?:Id|patch) ` + resourceID),
		"patches %s %s, which is not among the resources of this kustomization",
		(*build).patchOf,
	}, {
		regexp.MustCompile(`nothing selected by ([A-Za-z0-9]*)\.[^/ ]*/([^ ;"]+?)\.`),
		"copies from %s %s, which is not among the resources of this kustomization",
		(*build).replacementFrom,
	}, {
		regexp.MustCompile(`unable to find field "([A-Za-z0-9_./\[\]=*-]+)"`),
		"the target has no field %s: set options.create, or correct the path",
		(*build).replacementTo,
	}, {
		regexp.MustCompile(`Kind:"([A-Za-z]+)".* Name:"([a-z0-9.-]+)".*cannot merge or replace`),
		"there is no %s %s that it could merge with: another generator below has to make it",
		(*build).generator,
	}, {
		regexp.MustCompile(`(configmap|secret) ([a-z0-9.-]+) illegally repeats`),
		"the %s %s gets the same key twice",
		(*build).generator,
	}, {
		regexp.MustCompile(`is empty$`), "is empty: name what it builds in resources", nil,
	}, {
		regexp.MustCompile(`(apiVersion for [A-Za-z]+ should be [a-z0-9./]+|kind should be [A-Za-z ]+)`), "%s", nil,
	}, {
		regexp.MustCompile(`OpenAPI version is not built in`),
		"openapi names a version that kustomize does not have",
		nil,
	},
}

// fail reports why kustomize could not build.
func (b *build) fail(origins *origins, err error) {
	for _, f := range failures {
		found := f.matches.FindStringSubmatch(err.Error())
		if found == nil {
			continue
		}
		words := make([]any, len(found)-1)
		for i, word := range found[1:] {
			words[i] = word
		}
		at := b.layerOf(err)
		if f.place != nil {
			if cause, ok := f.place(b, origins, found[1:]); ok {
				at = cause
			}
		}
		b.problemAt(at, f.message, words...)
		return
	}
	b.problemAt(b.layerOf(err), "kustomize cannot build it, and its reason may hold secrets: "+
		"run `kubectl kustomize` in this directory to see it")
}

func (b *build) problemAt(v version, format string, args ...any) {
	path, at := b.place(v.at(v.v.position))
	b.problems = append(b.problems, problemOf(path, at, fmt.Sprintf(format, args...)))
}

// inPath captures the directory that kustomize was building from an error message.
var inPath = regexp.MustCompile(`path '/([^']*)'`)

// layerOf returns the kustomization that could not be built: the innermost one that an error names.
func (b *build) layerOf(err error) version {
	v := &value{position: position{1, 1}}
	named := inPath.FindAllStringSubmatch(err.Error(), -1)
	for _, dir := range slices.Backward(named) {
		for _, use := range b.files {
			if kustomize.IsKustomization(use.file.Path) && strings.TrimPrefix(parent(use.file.Path), "/") == dir[1] {
				return version{v: v, file: b.index(use.file.Path)}
			}
		}
	}
	return version{v: v, file: b.index(b.root.file)}
}

func parent(name string) string { return name[:max(strings.LastIndexByte(name, '/'), 0)] }

// second locates the second declaration of a duplicate object.
func (b *build) second(origins *origins, id []string) (version, bool) {
	seen := false
	for _, o := range origins.list {
		if o.kind != id[0] || o.built != id[1] && o.name != id[1] {
			continue
		}
		if seen {
			return version{v: o.v, file: o.file}, true
		}
		seen = true
	}
	return version{}, false
}

// patchOf locates the patch that targets the object with the given kind and name.
func (b *build) patchOf(origins *origins, id []string) (version, bool) {
	for l := range b.layers() {
		for _, p := range origins.patches(l) {
			if textOf(p.v.get("kind")) == id[0] && textOf(p.v.get("metadata").get("name")) == id[1] {
				return version{v: p.v, file: p.file, offset: p.offset}, true
			}
		}
	}
	return version{}, false
}

func (b *build) replacementFrom(_ *origins, id []string) (version, bool) {
	for l := range b.layers() {
		for i, r := range l.Replacements {
			if r.Source != nil && r.Source.Name == id[1] {
				return b.field(l, fmt.Sprintf("replacements[%d].source", i)), true
			}
		}
	}
	return version{}, false
}

func (b *build) replacementTo(_ *origins, field []string) (version, bool) {
	for l := range b.layers() {
		for i, r := range l.Replacements {
			for j, target := range r.Targets {
				if k := slices.Index(target.FieldPaths, field[0]); k >= 0 {
					return b.field(l, fmt.Sprintf("replacements[%d].targets[%d].fieldPaths[%d]", i, j, k)), true
				}
			}
		}
	}
	return version{}, false
}

func (b *build) generator(origins *origins, id []string) (version, bool) {
	for _, o := range slices.Backward(origins.list) {
		if o.generated && strings.EqualFold(o.kind, id[0]) && (o.name == id[1] || o.built == id[1]) {
			return version{v: o.v, file: o.file}, true
		}
	}
	return version{}, false
}

func (b *build) field(l *layer, path string) version {
	return version{v: &value{position: l.kustomization.place(path)}, file: b.index(l.file)}
}
