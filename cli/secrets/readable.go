package secrets

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/cli/output"
	"github.com/mainstay-cluster/mainstay/internal/sops"
	"github.com/mainstay-cluster/mainstay/manifest/encrypted"
	"github.com/mainstay-cluster/mainstay/manifest/source/compose/project"
)

// minEmbeddedLen is the length from which a secret is recognized inside another text. Shorter ones occur by chance.
const minEmbeddedLen = 6

// versions are the entries of a file before and after an edit.
type versions struct {
	before, after []sops.Entry
	isDotenv      bool
	hasMarkers    bool // a comment makes the next variable readable
	// hasFields is set for a manifest whose rule selects keys. Its users expect a new label or port to be readable.
	hasFields bool
}

// exposed returns the names of what the edit turns readable.
func (v versions) exposed() (names []string) {
	for _, e := range v.after {
		if !e.IsReadable || containsEntry(v.before, e) {
			continue
		}
		if name := v.exposedBy(e); name != "" && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

// exposedBy returns the name of the secret that a new or changed readable entry may hold, or "".
func (v versions) exposedBy(e sops.Entry) string {
	var wasEncrypted, wasReadable bool
	for _, old := range v.before {
		isSame := old.Name == e.Name || e.IsComment && strings.HasSuffix(old.Name, "."+e.Name)
		wasEncrypted = wasEncrypted || isSame && !old.IsReadable && !old.IsComment
		// An empty variable may have got its marker by accident, as when a line was deleted in another editor.
		isFirstValue := strings.TrimSpace(old.Text) == "" && (v.hasMarkers && !e.IsComment || e.SeemsSecret())
		wasReadable = wasReadable || isSame && old.IsReadable && (e.IsComment || !old.IsComment) && !isFirstValue
	}
	section, _, _ := strings.Cut(e.Name, ".")
	isExpected := wasReadable || v.hasFields && section != "data" && section != "stringData"
	if e.IsComment {
		isExpected = wasReadable || !v.isDotenv || e.Name == ""
	}
	switch {
	case e.IsComment && e.Text == "":
		return ""
	case wasEncrypted || !isExpected:
		return e.Name
	}
	for _, old := range v.before {
		isMoved := !slices.ContainsFunc(v.after, func(n sops.Entry) bool { return !n.IsReadable && n.Text == old.Text })
		switch {
		case old.IsReadable || !v.reveals(e, old):
		case e.IsComment:
			return cmp.Or(old.Name, "comment")
		case isMoved: // otherwise it may be chance, as when a label equals a user's name
			return e.Name
		}
	}
	return ""
}

// reveals reports whether an entry has a line of a secret that was nowhere to be read before.
func (v versions) reveals(e, secret sops.Entry) bool {
	for line := range strings.Lines(secret.Text) {
		line = strings.TrimSpace(line)
		has := func(e sops.Entry) bool {
			isEmbedded := len(line) >= minEmbeddedLen && strings.Contains(e.Text, line)
			return e.IsReadable && (isEmbedded || strings.TrimSpace(e.Text) == line)
		}
		if line != "" && has(e) && !slices.ContainsFunc(v.before, has) {
			return true
		}
	}
	return false
}

// containsEntry reports whether all has an entry, on any line.
func containsEntry(all []sops.Entry, e sops.Entry) bool {
	return slices.ContainsFunc(all, func(other sops.Entry) bool {
		other.Line = e.Line
		return other == e
	})
}

// unconfirmed returns the names of what a new plaintext would turn readable, except those that the user has agreed to.
func (e *editing) unconfirmed(text []byte) []string {
	after, _ := e.file.EntriesOf(text) // encrypt has checked the syntax
	v := versions{before: e.entries, after: after, isDotenv: e.file.Format == sops.Dotenv}
	v.hasMarkers = v.isDotenv && e.file.Rules.UnencryptedCommentRegex != ""
	v.hasFields = len(manifestsIn(e.file.Format, text)) > 0 && e.file.Rules.UnencryptedCommentRegex == ""
	return slices.DeleteFunc(v.exposed(), func(name string) bool { return slices.Contains(e.Readable, name) })
}

// confirmReadable asks about each value that an edit turns readable. It returns a plaintext in which the others stay
// encrypted, or an error if the file's rule does not allow that (P11).
func (e *editing) confirmReadable(ctx context.Context, input *bufio.Reader, text []byte) ([]byte, error) {
	var declined []string
	attached := e.file.AttachMarkers(text, nil)
	e.allowFirstValuesOfScript(attached)
	names := e.unconfirmed(attached)
	for _, name := range names {
		if e.agrees(ctx, input, name) || e.scriptAgrees(name, attached, len(names)) {
			e.Readable = append(e.Readable, name)
		} else {
			declined = append(declined, name)
		}
	}
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	text = e.file.AttachMarkers(text, declined)
	if left := strings.Join(e.unconfirmed(text), ","); left != "" {
		const format = "%s would be readable in Git, because the file's rule does not encrypt that name or place: " +
			"change or delete it, or agree with --readable %s"
		return nil, fmt.Errorf(format, output.OneLine(strings.ReplaceAll(left, ",", ", ")), output.ShellWord(left))
	}
	for _, name := range declined {
		const format = "%s stays encrypted: removed the line `%s` above it."
		e.printf(format, output.OneLine(name), project.ReadableComment)
		if _, ok := e.terminal(); !ok {
			e.printf("To make it readable, add that line again, and pass --readable %s.", output.ShellWord(name))
		}
	}
	return text, nil
}

// agrees asks whether a value may turn readable. It is false without a terminal.
func (e *editing) agrees(ctx context.Context, input *bufio.Reader, name string) bool {
	if _, ok := e.terminal(); !ok || ctx.Err() != nil {
		return false
	}
	fmt.Fprintf(e.Err, "%s would be readable in Git, without the key. Allow that? [y/N] ", output.OneLine(name))
	answer, _ := interruptible(ctx, func() ([]byte, error) { return input.ReadBytes('\n') })
	return slices.Contains([]string{"y", "yes"}, strings.ToLower(strings.TrimSpace(string(answer))))
}

// allowFirstValuesOfScript lets a script fill in the harmless variables that are marked as readable, and names them.
func (e *editing) allowFirstValuesOfScript(text []byte) {
	if _, isTerminal := e.terminal(); isTerminal {
		return
	}
	after, _ := e.file.EntriesOf(text)
	for _, name := range e.unconfirmed(text) {
		wasEmpty := slices.ContainsFunc(e.entries, func(old sops.Entry) bool {
			return old.Name == name && old.IsReadable && !old.IsComment && strings.TrimSpace(old.Text) == ""
		})
		isSuspect := slices.ContainsFunc(after, func(n sops.Entry) bool {
			return n.Name == name && (n.SeemsSecret() || e.hadEncrypted(n.Text))
		})
		if wasEmpty && !isSuspect {
			e.Readable = append(e.Readable, name)
			e.printf("%s is readable in Git, because of the line above it.", output.OneLine(name))
		}
	}
}

// hadEncrypted reports whether a text contains a value that was encrypted before the edit.
func (e *editing) hadEncrypted(text string) bool {
	return slices.ContainsFunc(e.entries, func(old sops.Entry) bool {
		isEmbedded := len(old.Text) >= minEmbeddedLen && strings.Contains(text, old.Text)
		return !old.IsReadable && old.Text != "" && (isEmbedded || old.Text == text)
	})
}

// scriptAgrees reports whether a script has added a harmless variable together with a marker of its own, and says so.
// That is certain only if the text has a new marker for each of the count names that it turns readable.
func (e *editing) scriptAgrees(name string, text []byte, count int) bool {
	_, isTerminal := e.terminal()
	if isTerminal || e.file.Format != sops.Dotenv || e.file.Rules.UnencryptedCommentRegex == "" {
		return false
	}
	after, _ := e.file.EntriesOf(text)
	isOld := slices.ContainsFunc(e.entries, func(old sops.Entry) bool { return old.Name == name })
	isSecret := slices.ContainsFunc(after, func(n sops.Entry) bool { return n.Name == name && n.SeemsSecret() })
	if isOld || isSecret || countReadableComments(after)-countReadableComments(e.entries) < count {
		return false
	}
	e.printf("%s is readable in Git, because of the new line above it.", output.OneLine(name))
	return true
}

func countReadableComments(entries []sops.Entry) (n int) {
	for _, e := range entries {
		if e.IsComment && e.IsReadable {
			n++
		}
	}
	return n
}

// checkMerged returns an error if a merge has a readable entry that neither branch has. That happens if one branch has
// marked a variable as readable, and the other has given it a new secret.
func checkMerged(merged, ours, theirs []byte) error {
	known := slices.Concat(readableIn(ours), readableIn(theirs))
	for _, e := range readableIn(merged) {
		if !containsEntry(known, e) {
			return fmt.Errorf("%s would be readable after the merge", output.OneLine(cmp.Or(e.Name, "a comment")))
		}
	}
	return nil
}

// readableIn returns the readable entries of an encrypted file that is known to be valid.
func readableIn(text []byte) []sops.Entry {
	file, err := sops.Parse("", text)
	if err != nil {
		return nil
	}
	return file.Readable()
}

// listReadable names the variables that an encrypted dotenv file leaves readable.
func (w *Workspace) listReadable(text []byte) {
	file, err := sops.Parse("", text)
	if err != nil || file.Format != sops.Dotenv {
		return
	}
	var names []string
	for _, e := range file.Readable() {
		if !e.IsComment {
			names = append(names, e.Name)
		}
	}
	if len(names) > 0 {
		w.printf("These variables stay readable: %s.", output.OneLine(strings.Join(names, ", ")))
	}
}

// warnIfExposed warns if a file's rule has left values of Secrets, or what looks like a password, unencrypted.
func (w *Workspace) warnIfExposed(path string, text []byte) {
	file, err := sops.Parse(path, text)
	if err != nil {
		return
	}
	if keys := exposedKeys(file.Format, text); len(keys) > 0 {
		w.printf("Warning: in %s, the encryption rule leaves these values in plain text: %s",
			display(path), strings.Join(keys, ", "))
	}
	for _, note := range encrypted.ReadablePasswords(file) {
		w.printf("Warning: %s:%d: %s.", display(path), note.Line, note.Message)
	}
}
