// Package keyscan finds the private keys of a repository's own recipients in its files, also outside --path. It keeps
// and reports only public keys. Start at Scanner.
package keyscan

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/agekey"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/cache"
	"github.com/mainstay-cluster/mainstay/manifest/filetree"
)

const (
	// maxFileBytes is far more than a key file, or a script that has a key.
	maxFileBytes = 64 << 10
	// These limits bound the work and the memory for a tree that lists the same directory many times.
	maxEntries = 200_000
	maxDepth   = 32
	maxKeys    = 1000
)

// recipientFiles are the names of the files that say which keys are in use.
var recipientFiles = []string{".sops.yaml", ".sops.yml", "mainstay.yaml", "cluster-key.json"}

var (
	publicKey  = regexp.MustCompile(`age1[0-9a-z]{58,}`)
	privateKey = regexp.MustCompile(`AGE-SECRET-KEY-[0-9A-Z-]+`)
	comment    = regexp.MustCompile(`(?m)(^|\s)#.*`)
)

// Key is the place of a key.
type Key struct {
	Recipient string
	Path      string // from the repository's root
	Line      int
}

// Result is what a repository says about keys.
type Result struct {
	Recipients []string // the public keys in use
	Exposed    []Key    // their private keys
}

// Scanner reads only what has changed since its last scans. The zero value is ready to use, by one goroutine.
type Scanner struct{ public, private keysByID }

// keysByID has the keys in files and directories. The paths are relative to them.
type keysByID = cache.Map[string, []Key]

// Scan searches the whole repository of a tree.
func (s *Scanner) Scan(ctx context.Context, tree filetree.Tree) (result Result, err error) {
	whole, _ := tree.Whole()
	root := filetree.Entry{Mode: filetree.ModeDir}
	public := search{tree: whole, cache: &s.public, parse: publicKeys}
	public.names = recipientFiles
	inUse, err := public.visit(ctx, root)
	if err != nil || len(inUse) == 0 {
		return result, err
	}
	for _, key := range inUse {
		result.Recipients = append(result.Recipients, key.Recipient)
	}
	private := search{tree: whole, cache: &s.private, parse: privateKeys}
	found, err := private.visit(ctx, root)
	isUnused := func(key Key) bool { return !slices.Contains(result.Recipients, key.Recipient) }
	result.Exposed = slices.DeleteFunc(found, isUnused)
	return result, err
}

// Notes returns a note for each exposed key in the repository of a tree.
func (s *Scanner) Notes(ctx context.Context, tree filetree.Tree) (notes []object.Problem) {
	result, err := s.Scan(ctx, tree)
	if err != nil {
		message := "the repository was not searched for private keys: " + err.Error()
		return []object.Problem{{Code: object.CodeSkipped, Message: message}}
	}
	_, subdir := tree.Whole()
	up := strings.Repeat("../", len(strings.FieldsFunc(subdir, func(r rune) bool { return r == '/' })))
	for _, key := range result.Exposed {
		relative, isBelow := strings.CutPrefix(key.Path, subdir+"/")
		if !isBelow {
			relative = up + key.Path
		}
		notes = append(notes, object.Problem{
			Path:    path.Join(tree.Prefix(), relative),
			Line:    key.Line,
			Code:    object.CodeExposedKey,
			Subject: key.Recipient,
			Message: "holds the PRIVATE KEY of " + agekey.ShortRecipient(key.Recipient) + ", which decrypts the " +
				"Secrets and the backups: move it out of the repository, and if it was ever pushed, rotate the key",
		})
	}
	return notes
}

// search is one walk of a tree.
type search struct {
	tree    filetree.Tree
	cache   *keysByID
	parse   func(text []byte) []Key
	names   []string // of the files to read; nil for all
	visited int
}

var errTooLarge = fmt.Errorf("it has more than %d files", maxEntries)

func (s *search) visit(ctx context.Context, entry filetree.Entry) (keys []Key, err error) {
	isDir := entry.Mode == filetree.ModeDir && strings.Count(entry.Path, "/") < maxDepth
	isWanted := entry.Mode == filetree.ModeFile && (s.names == nil || slices.Contains(s.names, path.Base(entry.Path)))
	keys, isCached := s.cache.Get(entry.ID)
	s.visited++
	switch {
	case s.visited > maxEntries || ctx.Err() != nil:
		return nil, cmp.Or(context.Cause(ctx), errTooLarge)
	case !isDir && !isWanted:
		return nil, nil
	case isCached:
		return keys, nil
	case isDir:
		keys, err = s.visitDirectory(ctx, entry)
	default:
		keys, err = s.visitFile(ctx, entry)
	}
	if errors.As(err, new(*filetree.TooLargeError)) || errors.Is(err, os.ErrPermission) {
		err = nil
	}
	if err == nil && entry.ID != "" {
		s.cache.Put(entry.ID, keys, 1, maxEntries)
	}
	return keys, err
}

func (s *search) visitFile(ctx context.Context, file filetree.Entry) ([]Key, error) {
	text, err := s.tree.Read(ctx, file, maxFileBytes)
	return s.parse(text), err
}

func (s *search) visitDirectory(ctx context.Context, dir filetree.Entry) (keys []Key, _ error) {
	entries, err := s.tree.List(ctx, dir)
	for _, entry := range entries {
		found, err := s.visit(ctx, entry)
		if err != nil {
			return nil, err
		}
		for _, key := range found[:min(len(found), maxKeys-len(keys))] {
			key.Path = path.Join(path.Base(entry.Path), key.Path)
			keys = append(keys, key)
		}
	}
	return keys, err
}

func publicKeys(text []byte) (keys []Key) {
	for _, match := range publicKey.FindAll(comment.ReplaceAll(text, nil), -1) {
		keys = append(keys, Key{Recipient: string(match)})
	}
	return keys
}

func privateKeys(text []byte) (keys []Key) {
	for _, at := range privateKey.FindAllIndex(text, -1) {
		if key, err := agekey.Parse(text[at[0]:at[1]]); err == nil {
			keys = append(keys, Key{Recipient: key.Recipients()[0], Line: 1 + bytes.Count(text[:at[0]], []byte("\n"))})
		}
	}
	return keys
}
