package kustomize

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/filetree"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// knownError is a known kustomize error. Kustomize's messages have no line numbers and may contain secrets, so only
// selected parts of known messages are shown.
type knownError struct {
	matches *regexp.Regexp
	message string // a format string with one verb for each capture group
	// locate finds the cause of the error. found holds the capture groups.
	locate func(b *build, origins *origins, found []string) (variant, bool)
}

// resourceID matches an object's id in kustomize's messages. It captures the kind and the name.
const resourceID = `([A-Za-z0-9]+)\.[^/ ]*/([^ ;"]+?)\.(?:\[noNs\]|[a-z0-9-]+)`

var knownErrors = []knownError{
	{
		regexp.MustCompile(`already registered id: ` + resourceID),
		"%s %s is declared twice: kustomize can build each object only once",
		(*build).locateDuplicate,
	}, {
		regexp.MustCompile(`(?:no matches|unique target).* for (?:Id|patch) ` + resourceID),
		"patches %s %s, which is not among the resources of this kustomization",
		(*build).locatePatch,
	}, {
		regexp.MustCompile(`nothing selected by ([A-Za-z0-9]*)\.[^/ ]*/([^ ;"]+?)\.`),
		"copies from %s %s, which is not among the resources of this kustomization",
		(*build).locateReplacementSource,
	}, {
		regexp.MustCompile(`unable to find field "([A-Za-z0-9_./\[\]=*-]+)"`),
		"the target has no field %s: set options.create, or correct the path",
		(*build).locateReplacementTarget,
	}, {
		regexp.MustCompile(`Kind:"([A-Za-z]+)".* Name:"([a-z0-9.-]+)".*cannot merge or replace`),
		"there is no %s %s to merge with: a generator in a base must create it",
		(*build).locateGenerator,
	}, {
		regexp.MustCompile(`(configmap|secret) ([a-z0-9.-]+) illegally repeats`),
		"the %s %s gets the same key twice",
		(*build).locateGenerator,
	}, {
		regexp.MustCompile(`operation does not apply: doc is missing (?:path|key): "?(/[A-Za-z0-9_./~-]*)`),
		"the patch cannot be applied at %s, because its target lacks that field or its parent: correct the path",
		(*build).locateOperation,
	}, {
		regexp.MustCompile(`unable to parse SM or JSON patch`),
		"has a patch that kustomize cannot read: a strategic merge patch needs a kind and a name, " +
			"and a patch that begins with [ must be JSON",
		nil,
	}, {
		regexp.MustCompile(`is empty$`), "is empty: add files or directories to resources", nil,
	}, {
		regexp.MustCompile(`(apiVersion for [A-Za-z]+ should be [a-z0-9./]+|kind should be [A-Za-z ]+)`), "%s", nil,
	}, {
		regexp.MustCompile(`OpenAPI version is not built in`),
		"openapi names a version that kustomize does not have",
		nil,
	},
}

// explainFailure reports why kustomize could not build.
func (b *build) explainFailure(origins *origins, err error) {
	if found := unmatchedReplicasPattern.FindStringSubmatch(err.Error()); found != nil {
		const text = "there is no workload %s to set replicas for: %s"
		b.addProblemAt(b.locateReplicas(found[1], err), text,
			display.Shorten(found[1]), replicasAdvice(origins, found[1]))
		return
	}
	for _, f := range knownErrors {
		found := f.matches.FindStringSubmatch(err.Error())
		if found == nil {
			continue
		}
		args := make([]any, len(found)-1)
		for i, word := range found[1:] {
			args[i] = word
		}
		location := b.failedLayer(err)
		if f.locate != nil {
			if cause, ok := f.locate(b, origins, found[1:]); ok {
				location = cause
			}
		}
		b.addProblemAt(location, f.message, args...)
		return
	}
	b.addProblemAt(b.failedLayer(err), "kustomize cannot build it, and its error message may contain secrets: "+
		"run `kubectl kustomize` in this directory to see it")
}

func (b *build) addProblemAt(v variant, format string, args ...any) {
	at := b.Locate(v.at(v.v.Position))
	b.problems = append(b.problems, at.Problem(object.CodeInvalidKustomization, format, args...))
}

// errorPathPattern captures the directory that kustomize was building from an error message.
var errorPathPattern = regexp.MustCompile(`path '/([^']*)'`)

// failedLayer returns the kustomization that could not be built: the innermost one that an error names.
func (b *build) failedLayer(err error) variant {
	v := &yamltree.Value{Position: yamltree.Start()}
	matches := errorPathPattern.FindAllStringSubmatch(err.Error(), -1)
	for _, dir := range slices.Backward(matches) {
		for _, use := range b.files {
			name := use.file.Path
			if source.IsKustomization(name) && strings.TrimPrefix(filetree.Parent(name), "/") == dir[1] {
				return variant{v: v, file: b.index(name)}
			}
		}
	}
	return variant{v: v, file: b.index(b.root.file)}
}

// locateDuplicate locates the second declaration of a duplicate object.
func (b *build) locateDuplicate(origins *origins, id []string) (variant, bool) {
	seen := false
	for _, o := range origins.list {
		if o.kind != id[0] || o.builtName != id[1] && o.name != id[1] {
			continue
		}
		if seen {
			return o.variant, true
		}
		seen = true
	}
	return variant{}, false
}

// locatePatch locates the patch that targets the object with the given kind and name.
func (b *build) locatePatch(origins *origins, id []string) (variant, bool) {
	for _, l := range b.layers {
		for _, p := range origins.patches(l) {
			if yamltree.StringOf(p.v.Get("kind")) == id[0] &&
				yamltree.StringOf(p.v.Get("metadata").Get("name")) == id[1] {
				return p.variant, true
			}
		}
	}
	return variant{}, false
}

// locateOperation locates the operation of a JSON patch that has the given path.
func (b *build) locateOperation(origins *origins, found []string) (variant, bool) {
	for _, l := range b.layers {
		for _, p := range origins.patches(l) {
			for _, operation := range p.v.Items {
				if path := operation.Get("path"); yamltree.StringOf(path) == found[0] {
					return p.with(path), true
				}
			}
		}
	}
	return variant{}, false
}

func (b *build) locateReplacementSource(_ *origins, id []string) (variant, bool) {
	for _, l := range b.layers {
		for i, r := range l.Replacements {
			if r.Source != nil && r.Source.Name == id[1] {
				return b.locateField(l, fmt.Sprintf("replacements[%d].source", i)), true
			}
		}
	}
	return variant{}, false
}

func (b *build) locateReplacementTarget(_ *origins, field []string) (variant, bool) {
	for _, l := range b.layers {
		for i, r := range l.Replacements {
			for j, target := range r.Targets {
				if k := slices.Index(target.FieldPaths, field[0]); k >= 0 {
					return b.locateField(l, fmt.Sprintf("replacements[%d].targets[%d].fieldPaths[%d]", i, j, k)), true
				}
			}
		}
	}
	return variant{}, false
}

// unmatchedReplicasPattern captures the name in an entry of replicas that matches no workload.
var unmatchedReplicasPattern = regexp.MustCompile(`resource with name ([A-Za-z0-9._-]+) does not match a config`)

// locateReplicas locates the replicas entry with the given name. It prefers the kustomization that err names.
func (b *build) locateReplicas(name string, err error) variant {
	failed := b.failedLayer(err)
	location := failed
	for _, l := range b.layers {
		for i, r := range l.Replicas {
			if r.Name == name && (location == failed || b.index(l.file) == failed.file) {
				location = b.locateField(l, fmt.Sprintf("replicas[%d].name", i))
			}
		}
	}
	return location
}

// replicasAdvice suggests the workload that a replicas entry probably refers to.
func replicasAdvice(origins *origins, name string) string {
	var names []string
	for _, from := range origins.list {
		if slices.Contains([]string{"Deployment", "StatefulSet", "ReplicaSet", "ReplicationController"}, from.kind) {
			names = append(names, from.name)
		}
	}
	if suggestion := suggestName(name, names); suggestion != "" {
		return fmt.Sprintf("did you mean %s?", display.Shorten(suggestion))
	}
	return "correct the name, or remove the entry"
}

func (b *build) locateGenerator(origins *origins, id []string) (variant, bool) {
	for _, o := range slices.Backward(origins.list) {
		if o.generated && strings.EqualFold(o.kind, id[0]) && (o.name == id[1] || o.builtName == id[1]) {
			return o.variant, true
		}
	}
	return variant{}, false
}

func (b *build) locateField(l *layer, path string) variant {
	return variant{v: &yamltree.Value{Position: l.kustomization.positionOf(path)}, file: b.index(l.file)}
}
