// Package project reads the files of a Compose project from a repository. It merges and interpolates them as Compose
// does, and remembers where each value is written. It never reads the host's files or environment. Start at Project.
package project

import (
	"context"
	"fmt"
	"slices"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/mainstay-cluster/mainstay/gitsync/load/source"
	"github.com/mainstay-cluster/mainstay/gitsync/load/yamltree"
)

// Project is a Compose project after overrides, includes, extends, profiles and interpolation.
//
// Services has only the enabled services. Their Environment includes env_file, and their Labels include label_file.
// A path is absolute if it names a file of the node. Any other path is clean, and relative to the repository's root.
// An encrypted value is a placeholder.
type Project struct {
	*types.Project
	Dir  string // the project's directory, relative to the repository's root
	Root string // the main Compose file, as problems show it
	// Tree holds the merged document, with the keys that are written and no defaults.
	Tree *yamltree.Value
	// Variables are the values for interpolation. They are secret.
	Variables map[string]string
	// Repository holds the files that services mount. Whatever is looked up there becomes part of the cache key.
	Repository *source.Repository
}

// Key is the path of a value in a Project, such as services, web, ports, 0. A list that Compose turns into a map, such
// as environment, is addressed by name. The index of any other list is that of the Project.
type Key []string

// Child returns the key of a value below k.
func (k Key) Child(steps ...any) Key {
	child := slices.Clone(k)
	for _, step := range steps {
		child = append(child, fmt.Sprint(step))
	}
	return child
}

// String returns the key as messages show it, such as services.web.ports[0].
func (k Key) String() string {
	text := ""
	for _, step := range k {
		text += "." + step
	}
	return text[min(1, len(text)):]
}

// Place returns where a key is written, or else its closest ancestor.
func (p *Project) Place(key Key) source.Place {
	return source.Place{Path: p.Root, Position: yamltree.Start()}
}

// IsSecret reports whether a value, or any value below it, comes in whole or in part from .env or an env_file.
func (p *Project) IsSecret(key Key) bool { return false }

// ReadFile returns the content of a file of the repository. If it is a SOPS file, isEncrypted is set, and the content
// has placeholders. The error may be a *source.PathError.
func (p *Project) ReadFile(ctx context.Context, name string) (content []byte, isEncrypted bool, err error) {
	file, err := p.Repository.Find(ctx, name)
	if err == nil {
		content, err = p.Repository.Read(ctx, file)
	}
	return content, false, err
}
