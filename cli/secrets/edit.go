package secrets

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/mainstay-cluster/mainstay/internal/agekey"
	"github.com/mainstay-cluster/mainstay/internal/sops"
	"github.com/mainstay-cluster/mainstay/manifest/source/compose/project"
)

// Edit lets the user edit the plaintext of an encrypted file. editor is a shell command, or "" for the system's
// default. The plaintext is deleted before Edit returns, even after a signal.
func (w *Workspace) Edit(ctx context.Context, path, editor string) error {
	e := &editing{Workspace: w, path: resolve(path), editor: editor}
	if err := e.open(); err != nil {
		return err
	}
	// Keep catching signals until the end: a second Ctrl-C must not kill the process before it has cleaned up.
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT)
	defer stop()
	dir, err := privateDir()
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir) // with the editor's swap and backup files
	return e.run(ctx, filepath.Join(dir, filepath.Base(e.path)))
}

// editing is the state of one call of Edit.
type editing struct {
	*Workspace
	path, editor string
	encrypted    []byte // the file's content before the edit
	file         *sops.File
	plain        *sops.Plaintext
	entries      []sops.Entry // of plain
}

func (e *editing) open() (err error) {
	if _, ok := clusterKeyDir(e.path); ok {
		return fmt.Errorf("%s is the cluster key, which must not change", display(e.path))
	}
	if e.encrypted, err = readFile(e.path); err != nil {
		return err
	}
	e.file, err = sops.Parse(e.path, e.encrypted)
	if errors.Is(err, sops.ErrNotEncrypted) {
		return fmt.Errorf("%s is not encrypted: encrypt it with `mainstay secret encrypt`", display(e.path))
	}
	if err != nil {
		return inFile(e.path, err)
	}
	key, err := e.Key()
	if err != nil {
		return err
	}
	e.plain, err = decrypt(e.path, e.file, key)
	return err
}

// run opens the editor on the file at temp until its content is valid, or the user gives up.
func (e *editing) run(ctx context.Context, temp string) error {
	text, err := e.plain.Bytes()
	if err == nil {
		e.entries, err = e.file.EntriesOf(text)
	}
	if err != nil {
		return inFile(e.path, err)
	}
	if err := os.WriteFile(temp, text, 0o600); err != nil {
		return fileError("write", temp, err)
	}
	original, input := text, bufio.NewReader(e.In)
	for {
		editorErr := cmp.Or(e.runEditor(ctx, temp), context.Cause(ctx))
		if text, err = readFile(temp); err != nil {
			return unchangedError(err)
		}
		switch unchanged := bytes.Equal(text, original); {
		case editorErr != nil && unchanged:
			return unchangedError(editorErr)
		case editorErr != nil:
			return e.keepDraft(text, editorErr)
		case unchanged:
			return e.save(text, e.encrypted)
		}
		if e.file.Format == sops.Dotenv && isForCompose(e.path, text) {
			text = []byte(project.OneLinePerVariable(string(text)))
		}
		encrypted, invalid := e.encrypt(ctx, input, text)
		if invalid == nil && isFromInit(text) { // `lint` cannot see these values, and the cluster would reject them
			invalid = errors.Join(checkVariables(e.path, text, encrypted)...)
		}
		if invalid == nil {
			return e.save(text, encrypted)
		}
		if !e.askToRetry(ctx, input, invalid) {
			return e.keepDraft(text, invalid)
		}
	}
}

func (e *editing) encrypt(ctx context.Context, input *bufio.Reader, text []byte) ([]byte, error) {
	_, err := e.file.EntriesOf(text) // syntax errors, with the lines that the user has seen
	if err == nil {
		err = cmp.Or(checkSecrets(manifestsIn(e.file.Format, text)), checkExact(e.file.Format, text))
	}
	if err == nil {
		text, err = e.confirmReadable(ctx, input, text)
	}
	if err == nil {
		text, err = e.plain.Update(text)
	}
	if err != nil {
		return nil, inFile(e.path, err)
	}
	return text, nil
}

// askToRetry reports whether the user wants to correct a mistake.
func (e *editing) askToRetry(ctx context.Context, input *bufio.Reader, mistake error) bool {
	if _, ok := e.terminal(); !ok || ctx.Err() != nil {
		return false
	}
	e.printf("%v\nPress Enter to return to the editor, or Ctrl-C to give up.", mistake)
	_, err := interruptible(ctx, func() ([]byte, error) { return input.ReadBytes('\n') })
	return err == nil
}

func (e *editing) save(text, encrypted []byte) error {
	if bytes.Equal(encrypted, e.encrypted) {
		e.printf("%s is unchanged.", display(e.path))
		return nil
	}
	if current, err := readFile(e.path); err != nil || !bytes.Equal(current, e.encrypted) {
		return e.keepDraft(text, fmt.Errorf("%s was changed while you were editing it", display(e.path)))
	}
	if err := WriteFiles(map[string][]byte{e.path: encrypted}); err != nil {
		return e.keepDraft(text, err)
	}
	e.printf("Updated %s.", display(e.path))
	e.warnAboutVariables(e.path, text, encrypted)
	e.warnIfExposed(e.path, encrypted)
	e.printf(deployAdvice)
	return nil
}

// keepDraft saves an edit that cannot be applied to a fully encrypted draft file. It returns cause.
func (e *editing) keepDraft(text []byte, cause error) error {
	recipients := slices.DeleteFunc(slices.Clone(e.file.Recipients), func(recipient string) bool {
		return agekey.CheckRecipient(recipient) != nil // such as an SSH key
	})
	encrypted, err := sops.Encrypt(sops.Binary, text, recipients, sops.Rules{})
	if err != nil {
		return errors.Join(cause, fmt.Errorf("save a draft: %w", err))
	}
	draft, err := os.CreateTemp("", "mainstay-*.draft")
	if err == nil {
		err = writeAndClose(draft, encrypted)
	}
	if err != nil {
		return errors.Join(cause, fmt.Errorf("save a draft: %w", err))
	}
	// Print this separately, because errors are not printed after an interrupt.
	e.printf("Your edit was not applied. It is saved, encrypted, in a draft. To see it, run:\n"+
		"  mainstay secret edit %s", draft.Name())
	return cause
}
