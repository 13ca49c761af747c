package remote

import (
	"bytes"
	"context"
	"errors"
	"path"
	"slices"
	"strings"

	"github.com/go-git/go-git/v5/plumbing/format/config"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/filetree"
)

const (
	gitmodulesFile = ".gitmodules"
	// maxGitmodulesBytes has room for a thousand submodules. The parser takes time for each pair of them.
	maxGitmodulesBytes = 128 << 10
)

// urlOf returns the address of the submodule at a path.
func (s *submodules) urlOf(ctx context.Context, name, commit string) (string, error) {
	modules, err := ReadModules(ctx, s.whole)
	if err != nil {
		return "", err
	}
	module, isListed := modules[name]
	if !isListed {
		const text = "%s does not list it: add it with `git submodule add`, or remove it with `git rm --cached`"
		return "", Errorf(object.CodeInvalidFile, text, gitmodulesFile)
	}
	url, err := ResolveRelative(s.parent.URL, module.URL)
	if err == nil {
		return url, checkNoPassword(url)
	}
	// A cluster that is rebuilt from a local clone has no address, but its lock has the submodule's.
	if locked := s.resolver.lockedURL(ctx, commit); locked != "" {
		return locked, nil
	}
	return "", err
}

// Module is an entry of .gitmodules.
type Module struct{ URL, Branch string }

// ReadModules returns the entries of a repository's .gitmodules, by path. The error may be an *Error.
func ReadModules(ctx context.Context, tree filetree.Tree) (map[string]Module, error) {
	declared, err := readGitmodules(ctx, tree)
	if err != nil {
		return nil, err
	}
	modules := map[string]Module{}
	for _, module := range slices.Backward(declared.Section("submodule").Subsections) {
		modules[path.Clean(module.Option("path"))] = Module{module.Option("url"), module.Option("branch")}
	}
	return modules, nil
}

func checkNoPassword(address string) error {
	if u := ParseURL(address); u != nil {
		if _, hasPassword := u.User.Password(); hasPassword {
			const text = "the address contains credentials: remove them, and run `mainstay lock` if the servers " +
				"cannot read that repository"
			return Errorf(object.CodeInvalidValue, text)
		}
	}
	return nil
}

// lockedURL returns the address of the locked input that asks for a commit, or "".
func (r *Resolver) lockedURL(ctx context.Context, commit string) string {
	if lock, err := r.readLock(ctx); err == nil {
		for _, entry := range lock.Inputs {
			if entry.Type == Git && entry.Revision == commit {
				return entry.URL
			}
		}
	}
	return ""
}

// readGitmodules returns an empty configuration if a repository has no such file.
func readGitmodules(ctx context.Context, tree filetree.Tree) (*config.Config, error) {
	declared := config.New()
	entries, err := tree.List(ctx, filetree.Entry{})
	i := slices.IndexFunc(entries, func(e filetree.Entry) bool {
		return e.Path == gitmodulesFile && e.Mode == filetree.ModeFile
	})
	if err != nil || i < 0 {
		return declared, err
	}
	text, err := tree.Read(ctx, entries[i], maxGitmodulesBytes)
	if _, tooLarge := errors.AsType[*filetree.TooLargeError](err); tooLarge {
		return nil, Errorf(object.CodeLimitExceeded, "%s %s", gitmodulesFile, err)
	}
	if err != nil {
		return nil, err
	}
	if config.NewDecoder(bytes.NewReader(text)).Decode(declared) != nil { // the error might quote a password
		const text = "%[1]s is not valid: `git config --list --file %[1]s` names the line"
		return nil, Errorf(object.CodeSyntaxError, text, gitmodulesFile)
	}
	return declared, nil
}

// ResolveRelative returns the address of a submodule. As in Git, one that begins with ./ or ../ is relative to base.
func ResolveRelative(base, address string) (string, error) {
	if !strings.HasPrefix(address, "./") && !strings.HasPrefix(address, "../") {
		return address, nil
	}
	u := ParseURL(base)
	if u == nil {
		const text = "its address is relative, but this repository is not fetched from a host: " +
			"write the full address in %s, or run `mainstay lock` in a clone"
		return "", Errorf(object.CodeInvalidValue, text, gitmodulesFile)
	}
	if match := scpForm.FindStringSubmatch(base); match != nil { // its path may be relative to the user's home
		dir := match[3]
		return strings.TrimSuffix(base, dir) + path.Join(dir, address), nil
	}
	if u.Scheme != "ssh" {
		u.User = nil // it may be a token
	}
	u.Path, u.RawPath = path.Join("/", u.Path, address), ""
	return u.String(), nil
}
