package clusterkey

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"slices"

	"github.com/mainstay-cluster/mainstay/internal/agekey"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/sops"
	"github.com/mainstay-cluster/mainstay/internal/trailer"
	"github.com/mainstay-cluster/mainstay/manifest/filetree"
)

const (
	directory = ".mainstay"
	// Path is where the cluster key is, relative to --path.
	Path = directory + "/cluster-key.json"
	// Trailer confirms, in a commit message, that the commit replaces or removes the cluster key. Its value is the
	// fingerprint of the old key.
	Trailer = trailer.ReplaceClusterKey
	// maxFileBytes is enough for 200 post-quantum recipients.
	maxFileBytes = 1 << 20
)

// File is the cluster key of a tree, not yet decrypted. The zero value stands for a tree without one.
type File struct {
	Fingerprint string // "" if the tree has no valid cluster key

	path      string // in the repository
	encrypted *sops.File
	invalid   error // why the file is not a cluster key, or nil
}

// Read reads the cluster key of a tree, without decrypting it. An error means that the tree could not be read.
func Read(ctx context.Context, tree filetree.Tree) (File, error) {
	f := File{path: path.Join(tree.Prefix(), Path)}
	text, err := readFile(ctx, tree)
	_, tooLarge := errors.AsType[*filetree.TooLargeError](err)
	switch {
	case errors.Is(err, errMissing):
	case tooLarge, errors.Is(err, errNotFile):
		f.invalid = err
	case err != nil:
		return File{}, fmt.Errorf("read %s: %w", f.path, err)
	default:
		f.invalid = f.parse(text)
	}
	return f, nil
}

var (
	errMissing = errors.New("no cluster key")
	errNotFile = errors.New("it must be a plain file")
)

func readFile(ctx context.Context, tree filetree.Tree) ([]byte, error) {
	var entry filetree.Entry
	for _, name := range []string{directory, Path} {
		entries, err := tree.List(ctx, entry)
		if _, tooLarge := errors.AsType[*filetree.TooLargeError](err); tooLarge && name == directory {
			return nil, errMissing // loading rejects such a tree, with a better message
		}
		if err != nil {
			return nil, err
		}
		i := slices.IndexFunc(entries, func(e filetree.Entry) bool { return e.Path == name })
		if i < 0 || entries[i].Mode == filetree.ModeIgnored {
			return nil, errMissing
		}
		entry = entries[i]
		if name == directory && entry.Mode != filetree.ModeDir {
			return nil, errMissing
		}
	}
	if entry.Mode != filetree.ModeFile {
		return nil, errNotFile
	}
	return tree.Read(ctx, entry, maxFileBytes)
}

func (f *File) parse(text []byte) error {
	encrypted, err := sops.Parse(Path, text)
	if err != nil {
		return err
	}
	var c content
	err = json.Unmarshal(text, &c)
	fingerprint, hexErr := hex.DecodeString(c.Fingerprint)
	hasKey := len(encrypted.Values) == 1 && encrypted.Values[0].Ciphertext == c.Key
	if err != nil || hexErr != nil || len(fingerprint) != fingerprintBytes || !hasKey {
		return errors.New("it must have a plain fingerprint and an encrypted key")
	}
	f.Fingerprint, f.encrypted = c.Fingerprint, encrypted
	return nil
}

// Check returns the problem that can be found without decrypting, if there is one. cluster may be nil.
// message is the commit's message.
func (f File) Check(cluster *object.Cluster, message string) []object.Problem {
	if f.invalid != nil {
		return f.problem(object.CodeInvalidFile,
			"is not a valid cluster key (%v): restore it from Git's history", f.invalid)
	}
	if cluster == nil {
		return nil
	}
	known := cluster.Status.ClusterKey
	if known == "" || known == f.Fingerprint || Confirms(message, known) {
		return nil
	}
	change := "replaces"
	if f.Fingerprint == "" {
		change = "removes"
	}
	return f.problem(object.CodeInvalidUpdate, "this commit %s the cluster key: "+
		"restore the file from Git's history, or confirm the change with the line `%s` in the commit message",
		change, trailer.For(cluster).Line(Trailer, known))
}

// CheckTree is Read followed by Check.
func CheckTree(
	ctx context.Context, tree filetree.Tree, cluster *object.Cluster, message string,
) ([]object.Problem, error) {
	f, err := Read(ctx, tree)
	return f.Check(cluster, message), err
}

// Confirms reports whether a commit message confirms replacing or removing the cluster key with this fingerprint.
func Confirms(message, fingerprint string) bool {
	return fingerprint != "" && slices.Contains(trailer.Values(Trailer, message), fingerprint)
}

// Open decrypts the cluster key with the server's key, which may be nil. It returns neither a key nor a problem if
// Fingerprint is "".
func (f File) Open(key *agekey.Key) (*Key, []object.Problem) {
	if f.encrypted == nil {
		return nil, nil
	}
	plain, err := f.encrypted.Decrypt(key)
	if missing, ok := errors.AsType[*sops.MissingKeyError](err); ok {
		problems := f.problem(object.CodeMissingKey,
			"%v: restart every server with that key in --key-file, or run `mainstay secret rekey`", missing)
		if len(missing.Recipients) > 0 {
			problems[0].Subject = agekey.ShortRecipient(missing.Recipients[0])
		}
		return nil, problems
	}
	if err != nil {
		return nil, f.problem(object.CodeDecryptionFailed, "%v", err)
	}
	text, _ := plain.Values[0].(string)
	secret, err := hex.DecodeString(text)
	opened := &Key{secret}
	if err != nil || len(secret) != keyBytes || opened.Fingerprint() != f.Fingerprint {
		return nil, f.problem(object.CodeDecryptionFailed,
			"the cluster key does not match its fingerprint: restore the file from Git's history")
	}
	return opened, nil
}

func (f File) problem(code object.ProblemCode, format string, args ...any) []object.Problem {
	return []object.Problem{{Code: code, Path: f.path, Message: display.OneLine(fmt.Sprintf(format, args...))}}
}
