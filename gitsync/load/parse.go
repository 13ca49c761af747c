package load

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"path"
	"runtime"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/mainstay-cluster/mainstay/object"
)

// parseAll returns the manifest of each file, in the same order. One goroutine reads the files, because most object
// stores are not safe for concurrent use. One goroutine per processor decodes them.
func (l *Loader) parseAll(ctx context.Context, tree Tree, files []Entry) ([]*manifest, error) {
	manifests := make([]*manifest, len(files))
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(runtime.GOMAXPROCS(0))
	parse := func(i int, id string, data []byte) {
		group.Go(func() error {
			manifests[i] = l.parse(files[i].Path, data)
			l.cache.put(id, manifests[i])
			l.parsed.Add(1)
			return nil
		})
	}
	err := l.readAll(ctx, tree, files, manifests, parse)
	return manifests, errors.Join(err, group.Wait())
}

// readAll fills in the cached manifests. For every other file it calls parse with the index, cache id and content.
func (l *Loader) readAll(
	ctx context.Context, tree Tree, files []Entry, manifests []*manifest, parse func(i int, id string, data []byte),
) error {
	total := 0
	for i, file := range files {
		if err := ctx.Err(); err != nil {
			return context.Cause(ctx)
		}
		if total > maxTreeBytes {
			manifests[i] = tooMuch(i)
			return nil
		}
		id := cacheID(file.Path, file.ID)
		if m := l.known(id); m != nil {
			manifests[i] = m
			total += m.size
			continue
		}
		data, err := tree.Read(ctx, file, MaxFileBytes)
		var large *TooLargeError
		if errors.As(err, &large) {
			const text = "is %d bytes large; at most %d of a file are read: split it"
			manifests[i] = unreadable(text, large.Size, large.Limit)
			continue
		}
		if err != nil {
			return fmt.Errorf("read %s: %w", path.Join(tree.Prefix(), file.Path), err)
		}
		total += len(data)
		if id == "" {
			id = cacheID(file.Path, contentID(data))
			if manifests[i] = l.known(id); manifests[i] != nil {
				continue
			}
		}
		parse(i, id, data)
	}
	return nil
}

// known returns a cached manifest and counts the hit. It returns nil on a miss.
func (l *Loader) known(id string) *manifest {
	m := l.cache.get(id)
	if m != nil {
		l.reused.Add(1)
	}
	return m
}

// tooMuch returns a placeholder manifest for the files left unread once the tree exceeds maxTreeBytes. files is the
// number of files that were read.
func tooMuch(files int) *manifest {
	const text = "the first %d manifests of the tree are more than %d bytes together: nothing from here on was read"
	return unreadable(text, files, maxTreeBytes)
}

// unreadable returns the manifest of a file that was not read, with the reason as its problem.
func unreadable(format string, args ...any) *manifest {
	m := &manifest{unread: unread{all: true}}
	m.problems = []object.Problem{{Line: 1, Column: 1, Message: fmt.Sprintf(format, args...)}}
	return m
}

// parseFile parses the content of one file. It never panics: what it cannot read becomes a problem.
func parseFile(name string, data []byte) (m *manifest) {
	var r reader
	defer func() {
		if reason := recover(); reason != nil {
			r.problems.loseAll(position{1, 1}, bug, reason)
		}
		explain(bytes.TrimPrefix(data, byteOrderMark), r.problems.list)
		m = &manifest{
			declarations: r.found,
			problems:     r.problems.done(),
			unread:       r.problems.unreadOf(data),
			size:         len(data),
		}
	}()
	text, ok := checkText(data, &r.problems)
	if !ok {
		if !r.problems.unread.all {
			r.problems.unread.text(data)
		}
		return nil
	}
	r.file = &fileText{text: text, parse: parseYAML}
	if ending(name) == ".json" {
		r.file.parse = parseJSON
	}
	documents := r.file.parse(text, &r.problems)
	r.problems.name(documents)
	for _, v := range documents {
		if hint := toolFile(name); hint != "" && v.get("metadata") == nil {
			r.problems.loseAll(v.position, "%s", hint)
			break
		}
		r.document(v)
	}
	return nil
}

// toolFile returns the problem of a file whose name shows that it belongs to another tool, "" for other files.
func toolFile(name string) string {
	switch base := path.Base(name); strings.TrimSuffix(base, path.Ext(base)) + ending(base) {
	case "kustomization.yaml", "kustomization.yml":
		return "is not named like a kustomization: " +
			"kustomize reads kustomization.yaml, kustomization.yml and Kustomization"
	case "Chart.yaml", "values.yaml", "values.yml":
		return "belongs to a Helm chart: Mainstay reads plain manifests; " +
			"commit what `helm template` prints and list the chart in .mainstayignore"
	}
	return ""
}
