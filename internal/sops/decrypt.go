package sops

import (
	"crypto/sha512"
	"crypto/subtle"
	"fmt"
	"io"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/agekey"
)

// MissingKeyError means that a file is not encrypted for any identity of the key.
type MissingKeyError struct {
	Recipients []string // the identity of any of them would do
}

func (e *MissingKeyError) Error() string {
	return "decrypting the file needs the key for " + strings.Join(agekey.ShortRecipients(e.Recipients), " or ")
}

// Plaintext is a decrypted file whose MAC is valid. It is safe for concurrent use, and prints no secret.
type Plaintext struct {
	// Values has the plaintext of each of File.Values: see Type.
	Values []any

	file    *File
	dataKey []byte
	plain   []any // the plaintext of each of file.leaves
}

// Format implements fmt.Formatter, so that no verb prints a secret.
func (*Plaintext) Format(f fmt.State, _ rune) { fmt.Fprint(f, "(decrypted file)") }

// Decrypt decrypts the file and checks its MAC. The key may be nil. The error is a *MissingKeyError or an *Error.
func (f *File) Decrypt(key *agekey.Key) (*Plaintext, error) {
	for i, recipient := range f.Recipients {
		if !key.Has(recipient) {
			continue
		}
		wrapped := f.metadata.wrappedKeys[i]
		dataKey, err := key.Unwrap(wrapped.text())
		if err != nil || len(dataKey) != dataKeyBytes {
			return nil, wrapped.errorf("the data key for %s is damaged: restore the file from Git",
				agekey.ShortRecipient(recipient))
		}
		return f.decryptWith(dataKey)
	}
	return nil, &MissingKeyError{Recipients: f.Recipients}
}

const changedByHand = "restore the file from Git, and change it only with `mainstay secret edit` or sops"

func (f *File) decryptWith(dataKey []byte) (*Plaintext, error) {
	aead := newCipher(dataKey)
	p := &Plaintext{file: f, dataKey: dataKey, plain: make([]any, len(f.leaves))}
	for i, l := range f.leaves {
		p.plain[i] = l.value
		if !l.encrypted {
			continue
		}
		value, ok := decryptValue(aead, l.text(), l.context())
		_, isComment := value.(comment)
		switch {
		case l.kind == commentNode && !isComment: // Like sops, accept a comment that somebody has added by hand.
		case !ok:
			return nil, l.errorf("the value of %s was changed, or moved from another key or file: %s",
				l.name(), changedByHand)
		case isComment:
			p.plain[i] = value
		default:
			p.plain[i] = value
			p.Values = append(p.Values, value)
		}
	}
	stored, _ := decryptValue(aead, f.metadata.mac.text(), f.metadata.lastModified)
	want, _ := stored.(string)
	if subtle.ConstantTimeCompare([]byte(want), []byte(computeMAC(f.Rules, f.leaves, p.plain))) != 1 {
		return nil, f.metadata.mac.errorf("the MAC does not match, so the file was changed after it was encrypted: %s",
			changedByHand)
	}
	return p, nil
}

// computeMAC hashes the plaintext of the leaves. The hash becomes a MAC when it is encrypted with the data key.
func computeMAC(rules Rules, leaves []leaf, plain []any) string {
	hash := sha512.New()
	if rules.MACOnlyEncrypted {
		hash.Write(macOnlyEncryptedPrefix[:])
	}
	for i, l := range leaves {
		if text, typ := marshalValue(plain[i]); typ != commentType && (l.encrypted || !rules.MACOnlyEncrypted) {
			io.WriteString(hash, text)
		}
	}
	return fmt.Sprintf("%X", hash.Sum(nil))
}

// Bytes returns the whole file as `sops decrypt` prints it, except that it preserves the encrypted file's indentation
// and end-of-line comments.
func (p *Plaintext) Bytes() ([]byte, error) {
	return p.file.tree.with(p.file.leaves, p.plain).write(p.file.Format)
}
