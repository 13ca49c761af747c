package argo

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/manifest/filetree"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/source/helm"
)

// valueFile identifies an entry of valueFiles, or a file that it matches.
type valueFile struct {
	repository string // its display path, since a remote repository is opened anew for each entry
	path       string
}

func valueFileOf(values helm.Values) valueFile {
	if values.Repository == nil {
		return valueFile{path: values.File}
	}
	return valueFile{repository: values.Repository.DisplayPath(""), path: values.File}
}

// valueFiles returns a layer for each values file of a source. A pattern stands for the files that it matches, except
// those that an earlier pattern matches, or that the list names.
func (b *builder) valueFiles(ctx context.Context, src sourceSpec, chart helm.Chart) (layers []helm.Values, err error) {
	spec := cmp.Or(src.Helm, &helmSpec{})
	field := func(i int) string { return fmt.Sprintf("%s.helm.valueFiles[%d]", src.field, i) }
	entries, isListed := make([]helm.Values, len(spec.ValueFiles)), map[valueFile]bool{}
	for i, name := range spec.ValueFiles {
		entry := helm.Values{Fragment: b.fragmentAt(field(i)), Optional: spec.IgnoreMissingValueFiles}
		entry.Repository, entry.File, err = b.locateFile(ctx, chart, b.substitutePath(src, field(i), name))
		if err != nil {
			return nil, b.object.AtField(field(i), err)
		}
		entries[i], isListed[valueFileOf(entry)] = entry, true
	}
	for i, entry := range entries {
		if !strings.ContainsAny(entry.File, "*?[") {
			layers = append(layers, entry)
			continue
		}
		names, err := matchValueFiles(ctx, entry)
		if err != nil {
			return nil, b.object.AtField(field(i), err)
		}
		for _, entry.File = range names {
			if !isListed[valueFileOf(entry)] {
				layers, isListed[valueFileOf(entry)] = append(layers, entry), true
			}
		}
	}
	return layers, nil
}

// substitutePath is like substitute, but keeps a leading $NAME that is no variable: it is the ref of a source.
func (b *builder) substitutePath(src sourceSpec, field, name string) string {
	name = strings.TrimPrefix(name, secretsScheme)
	first, rest, _ := strings.Cut(name, "/")
	isVariable := strings.HasPrefix(first, "${") || strings.HasPrefix(first, "$ARGOCD_") ||
		strings.HasPrefix(first, "$KUBE_")
	if strings.HasPrefix(first, "$") && !isVariable {
		return first + "/" + b.substitute(src, field, rest)
	}
	return b.substitute(src, field, name)
}

// matchValueFiles returns the files that match an entry, by name. Those of a directory come before its subdirectories.
func matchValueFiles(ctx context.Context, entry helm.Values) (names []string, err error) {
	if entry.Repository == nil {
		const text = "is a pattern for files in the chart's archive, which is not supported: name each file"
		return nil, &source.PathError{Message: text}
	}
	patterns := []pathPattern{{Path: entry.File}}
	files, err := filesFor(ctx, entry.Repository, patterns, true)
	if err != nil {
		return nil, err
	}
	matches := matcher(patterns, anySegment)
	files = slices.DeleteFunc(files, func(e filetree.Entry) bool { return !matches(e.Path) })
	if len(files) == 0 && !entry.Optional {
		return nil, &source.PathError{Message: "matches no file: correct the pattern, or set ignoreMissingValueFiles"}
	}
	for _, file := range files {
		names = append(names, file.Path)
	}
	dirs := func(name string) []string { return strings.Split(filetree.Parent(name), "/") }
	slices.SortStableFunc(names, func(a, b string) int { return slices.Compare(dirs(a), dirs(b)) })
	return names, nil
}
