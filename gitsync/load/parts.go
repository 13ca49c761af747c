package load

import (
	"bytes"
	"runtime"

	"golang.org/x/sync/errgroup"
)

// largeFile is the file size in bytes from which documents are cached individually. Otherwise, when one document
// changes, decoding all the others again would dominate the cost of the commit.
const largeFile = 32 << 10

// part is a document of a large file, which is parsed like a file of its own.
type part struct {
	*manifest
	above int // lines of the file before it
}

// parse parses a file. In a large file, it parses only the documents that are not cached.
func (l *Loader) parse(name string, data []byte) *manifest {
	if m := l.parseParts(name, data); m != nil {
		return m
	}
	return parseFile(name, data)
}

// parseParts parses a large file document by document. It returns nil if the file is small or has a problem: then it
// has to be parsed as a whole, since messages may depend on other documents.
func (l *Loader) parseParts(name string, data []byte) *manifest {
	if len(data) < largeFile || ending(name) == ".json" {
		return nil
	}
	var p problems
	text, ok := checkText(data, &p)
	if !ok || len(p.list) > 0 || bytes.Contains(text, byteOrderMark) {
		return nil
	}
	documents := split(text)
	parts := make([]part, len(documents))
	var group errgroup.Group
	group.SetLimit(runtime.GOMAXPROCS(0))
	for i, d := range documents {
		group.Go(func() error {
			parts[i] = part{l.document(name, d.text), d.above}
			return nil
		})
	}
	_ = group.Wait() // they return no errors
	for _, p := range parts {
		if len(p.problems) > 0 || p.unread.all || len(p.unread.names) > 0 {
			return nil
		}
	}
	return &manifest{parts: parts, size: len(data)}
}

// document returns the manifest of a part of a large file. It parses the part unless the cache knows it.
func (l *Loader) document(name string, text []byte) *manifest {
	// The prefix keeps a part apart from a file with the same text: if that is large, its manifest consists of parts.
	id := cacheID(name, "part "+contentID(text))
	m := l.cache.get(id)
	if m == nil {
		m = parseFile(name, bytes.Clone(text)) // cloned so that the cache does not keep the whole file in memory
		l.cache.put(id, m)
	}
	return m
}

// count returns how many objects the file declares.
func (m *manifest) count() int {
	n := len(m.declarations)
	for _, p := range m.parts {
		n += len(p.declarations)
	}
	return n
}

// locate appends the file's declarations to all. path is the file's path in the repository, file its path in the tree.
func (m *manifest) locate(all []located, path, file string) []located {
	for i := range m.declarations {
		all = append(all, located{declaration: &m.declarations[i], path: path, file: file})
	}
	for _, p := range m.parts {
		for i := range p.declarations {
			all = append(all, located{
				declaration: &p.declarations[i],
				path:        path,
				file:        file,
				above:       p.above,
			})
		}
	}
	return all
}
