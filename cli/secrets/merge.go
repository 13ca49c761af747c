package secrets

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/cli/command"
	"github.com/mainstay-cluster/mainstay/internal/sops"
)

const (
	mergeDriver   = "mainstay"
	mergeCommand  = "mainstay secret merge %O %A %B %P"
	usualPattern  = "*.sops.*" // matches the files of `secret create`
	gitAttributes = ".gitattributes"
)

// Merge is a merge driver for Git. It merges the files base and theirs into ours. name is their path in the repository.
// It writes no plaintext. After an error, Git marks the file as conflicting.
func (w *Workspace) Merge(ctx context.Context, base, ours, theirs, name string) error {
	var texts [3][]byte
	for i, path := range []string{base, ours, theirs} {
		var err error
		if texts[i], err = readFile(path); err != nil {
			return err
		}
	}
	if !slices.ContainsFunc(texts[:], sops.IsEncrypted) {
		return w.git(ctx, "merge-file", "-L", "ours", "-L", "base", "-L", "theirs", "--", ours, base, theirs)
	}
	path := resolve(name)
	var versions [3]*sops.Plaintext
	for i, text := range texts {
		if i == 0 && len(text) == 0 { // both branches have added the file
			continue
		}
		var err error
		if versions[i], err = w.decryptText(path, text); err != nil {
			return err
		}
	}
	merged, conflicts, err := versions[1].Merge(versions[0], versions[2])
	if err == nil {
		err = checkMerged(merged, texts[1], texts[2])
	}
	if err != nil {
		return fmt.Errorf("%w: repeat the other branch's changes with `mainstay secret edit`", inFile(path, err))
	}
	if err := WriteFiles(map[string][]byte{ours: merged}); err != nil || len(conflicts) == 0 {
		return err
	}
	const text = "%s: both branches have changed %s. The file keeps this branch's version of that, and has all other " +
		"changes: check it with `mainstay secret edit`, and run `git add`"
	return command.Negativef(text, display(path), strings.Join(conflicts, ", "))
}

// decryptText decrypts the content of a file with the user's key.
func (w *Workspace) decryptText(path string, text []byte) (*sops.Plaintext, error) {
	file, err := sops.Parse(path, text)
	if err != nil {
		return nil, inFile(path, err)
	}
	key, err := w.Key()
	if err != nil {
		return nil, err
	}
	return decrypt(path, file, key)
}

func (w *Workspace) git(ctx context.Context, args ...string) error {
	cmd := exec.CommandContext(ctx, "git", args...)
	cmd.Stderr = w.Err
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("git %s: %w", args[0], err)
	}
	return nil
}

// InstallMergeDriver registers Merge in the current clone, and assigns it to the encrypted files in .gitattributes.
func (w *Workspace) InstallMergeDriver(ctx context.Context) error {
	root := worktreeRoot(resolve("."))
	if root == "" {
		return errors.New("this is not a Git repository: run the command in a clone")
	}
	files, err := encryptedFilesIn([]string{root})
	if err != nil {
		return err
	}
	path := filepath.Join(root, gitAttributes)
	text, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fileError("read", path, err)
	}
	text = appendAttribute(text, usualPattern)
	for _, file := range files {
		if isUsual, _ := filepath.Match(usualPattern, filepath.Base(file)); !isUsual {
			text = appendAttribute(text, patternFor(relativeTo(root, file)))
		}
	}
	if err := w.git(ctx, "config", "--local", "merge."+mergeDriver+".driver", mergeCommand); err != nil {
		return err
	}
	if err := WriteFiles(map[string][]byte{path: text}); err != nil {
		return err
	}
	w.printf("Git now merges the encrypted files that %s lists. Commit it, and run this command in each clone.",
		display(path))
	return nil
}

// patternSyntax matches the characters that .gitattributes does not take literally.
var patternSyntax = regexp.MustCompile(`[*\[\\\s]`)

func patternFor(path string) string {
	return "/" + patternSyntax.ReplaceAllString(filepath.ToSlash(path), "?")
}

// appendAttribute adds the line that assigns the merge driver to a pattern, unless the text has it.
func appendAttribute(text []byte, pattern string) []byte {
	line := pattern + " merge=" + mergeDriver
	if slices.Contains(strings.Split(strings.ReplaceAll(string(text), "\r", ""), "\n"), line) {
		return text
	}
	if len(text) > 0 && text[len(text)-1] != '\n' {
		text = append(text, '\n')
	}
	return append(text, line+"\n"...)
}
