package agekey

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"filippo.io/age"
)

const (
	// fileMagic begins every binary age file.
	fileMagic = "age-encryption.org/"
	// nameStanza is the type of a header entry that names a recipient. An age file does not say which keys open it, and
	// age ignores entries that it does not know.
	nameStanza = "mainstay-recipient"
)

// recipientNames writes and reads the header entries that name a file's recipients.
type recipientNames []string

// Wrap implements age.Recipient. It does not use the file key.
func (n recipientNames) Wrap([]byte) (stanzas []*age.Stanza, _ error) {
	for _, name := range n {
		stanzas = append(stanzas, &age.Stanza{Type: nameStanza, Body: []byte(name)})
	}
	return stanzas, nil
}

// Unwrap implements age.Identity. It collects the names, and decrypts nothing.
func (n *recipientNames) Unwrap(stanzas []*age.Stanza) ([]byte, error) {
	for _, stanza := range stanzas {
		if stanza.Type == nameStanza && CheckRecipient(string(stanza.Body)) == nil {
			*n = append(*n, string(stanza.Body))
		}
	}
	return nil, age.ErrIncorrectIdentity
}

// NewWriter returns a writer of an age file that is encrypted for k's recipients and names them. The unnamed recipients
// can also decrypt it. If k is nil, the writer does not encrypt. The caller must close it, which does not close dst.
func (k *Key) NewWriter(dst io.Writer, unnamed ...string) (io.WriteCloser, error) {
	if k == nil {
		return plainWriter{dst}, nil
	}
	var recipients []age.Recipient
	for _, text := range slices.Concat(k.Recipients(), unnamed) {
		r, err := parseRecipient(text)
		if err != nil {
			return nil, err
		}
		recipients = append(recipients, unlabeled{r})
	}
	return age.Encrypt(dst, append(recipients, recipientNames(k.Recipients()))...)
}

type plainWriter struct{ io.Writer }

func (plainWriter) Close() error { return nil }

// Reader reads the plaintext of a file. Each read verifies what it returns.
type Reader struct {
	*io.SectionReader
	Recipients []string // the recipients that the file names; nil if it is not encrypted
}

// NewReader returns a Reader for the size bytes of src. It also accepts an unencrypted file, even if k is nil. The
// error is a *WrongKeyError if another key is needed.
func (k *Key) NewReader(src io.ReaderAt, size int64) (*Reader, error) {
	magic := make([]byte, len(fileMagic))
	if _, err := src.ReadAt(magic, 0); err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	if string(magic) != fileMagic {
		return &Reader{SectionReader: io.NewSectionReader(src, 0, size)}, nil
	}
	var names recipientNames
	if _, _, err := age.DecryptReaderAt(src, size, &names); !errors.As(err, new(*age.NoIdentityMatchError)) {
		return nil, fmt.Errorf("decrypt: %w", err)
	}
	if k == nil {
		return nil, &WrongKeyError{Needed: names}
	}
	plain, size, err := age.DecryptReaderAt(src, size, k.ageIdentities()...)
	if errors.As(err, new(*age.NoIdentityMatchError)) && !slices.ContainsFunc(names, k.Has) {
		return nil, &WrongKeyError{Needed: names, Given: k.Recipients()}
	}
	if err != nil {
		return nil, fmt.Errorf("decrypt: the file is damaged: %w", err)
	}
	return &Reader{io.NewSectionReader(plain, 0, size), names}, nil
}

// NewFileReader is like NewReader for a whole file.
func (k *Key) NewFileReader(file *os.File) (*Reader, error) {
	info, err := file.Stat()
	if err != nil {
		return nil, err
	}
	return k.NewReader(file, info.Size())
}

// Matches reports whether k has exactly these recipients. If not, a file with these recipients must be encrypted again.
func (k *Key) Matches(recipients []string) bool {
	return slices.Equal(slices.Sorted(slices.Values(k.Recipients())), slices.Sorted(slices.Values(recipients)))
}

// ShortRecipients is like Recipients, but abbreviates them with ShortRecipient.
func (k *Key) ShortRecipients() []string { return ShortRecipients(k.Recipients()) }

// ShortRecipients abbreviates each recipient with ShortRecipient.
func ShortRecipients(recipients []string) (short []string) {
	for _, recipient := range recipients {
		short = append(short, ShortRecipient(recipient))
	}
	return short
}

// GenerateTemporary returns a key that exists only in memory. It is a post-quantum key, so that it does not weaken a
// file that is encrypted for such keys.
func GenerateTemporary() (*Key, error) {
	id, err := age.GenerateHybridIdentity()
	if err != nil {
		return nil, fmt.Errorf("generate a key: %w", err)
	}
	return &Key{identities: []identity{{id, id.Recipient().String()}}}, nil
}

// WrongKeyError means that a file is encrypted, and the key is missing or wrong. It matches ErrWrongKey.
type WrongKeyError struct {
	Needed []string // any of these recipients would do; nil if the file does not name them
	Given  []string // the key's recipients
}

// Error implements error.
func (e *WrongKeyError) Error() string {
	text := "encrypted"
	if len(e.Needed) > 0 {
		text += " for " + strings.Join(ShortRecipients(e.Needed), " or ")
	}
	if len(e.Given) == 0 {
		return text + ", but no key was given: pass the key with --key-file"
	}
	return fmt.Sprintf("%s, but the key file has only %s: add the missing key to it",
		text, strings.Join(ShortRecipients(e.Given), " and "))
}

// Unwrap returns ErrWrongKey.
func (e *WrongKeyError) Unwrap() error { return ErrWrongKey }

// EncryptBytes is like NewWriter for a file in memory.
func (k *Key) EncryptBytes(plain []byte) ([]byte, error) {
	var file bytes.Buffer
	w, err := k.NewWriter(&file)
	if err != nil {
		return nil, err
	}
	_, err = w.Write(plain)
	err = errors.Join(err, w.Close())
	return file.Bytes(), err
}

// DecryptBytes is like NewReader for a file in memory.
func (k *Key) DecryptBytes(file []byte) (plain []byte, recipients []string, err error) {
	r, err := k.NewReader(bytes.NewReader(file), int64(len(file)))
	if err != nil {
		return nil, nil, err
	}
	if plain, err = io.ReadAll(r); err != nil {
		return nil, nil, fmt.Errorf("decrypt: the file is damaged: %w", err)
	}
	return plain, r.Recipients, nil
}
