package sops

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/agekey"
)

// Encrypt returns the encrypted form of a plain file, for at least one age recipient. It keeps comments, the order of
// keys and the width of indentation, and expands YAML aliases. Like sops, it ignores the rules for a binary file. It
// returns an *Error if the text is invalid.
func Encrypt(format Format, plain []byte, recipients []string, rules Rules) ([]byte, error) {
	if format == Binary {
		rules = Rules{}
	} else if rules.count() == 0 {
		rules.UnencryptedSuffix = defaultUnencryptedSuffix
	}
	t, err := readPlain(format, plain)
	if err != nil {
		return nil, err
	}
	w := writer{format: format, rules: rules, metadata: newMetadata(rules), dataKey: newDataKey()}
	if err := w.setRecipients(recipients); err != nil {
		return nil, err
	}
	return w.write(t)
}

// Update returns the encrypted file with edited as its plaintext. Keys and rules stay the same, and values that haven't
// changed keep their ciphertext. If edited equals Bytes, the result is the original file. It returns an *Error if the
// text is invalid.
func (p *Plaintext) Update(edited []byte) ([]byte, error) {
	if before, err := p.Bytes(); err == nil && bytes.Equal(before, edited) {
		return p.file.text, nil
	}
	t, err := readPlain(p.file.Format, edited)
	if err != nil {
		return nil, err
	}
	t.indent = p.file.tree.indent
	return p.writer().write(t)
}

// Rekey returns the file encrypted for exactly these age recipients. If they are unchanged, the result is the original
// file. If recipients are only added, the values keep their ciphertext. If one is removed, the file gets a new data
// key. That fails if the file has OtherKeys, because they could no longer decrypt it.
func (p *Plaintext) Rekey(recipients []string) ([]byte, error) {
	f, w := p.file, p.writer()
	if containsAll(recipients, f.Recipients) && containsAll(f.Recipients, recipients) {
		return f.text, nil
	}
	if err := w.rekey(recipients); err != nil {
		return nil, err
	}
	return w.write(f.tree.with(f.leaves, p.plain))
}

// rekey sets the recipients of a new version of a file. If one is removed, it also changes the data key.
func (w *writer) rekey(recipients []string) error {
	switch f := w.previous.file; {
	case containsAll(recipients, f.Recipients):
	case len(f.OtherKeys) > 0:
		return fmt.Errorf("removing a recipient needs a new data key, which only sops can encrypt for the file's "+
			"%s keys: run `sops updatekeys` and `sops rotate -i` on the file", strings.Join(f.OtherKeys, " and "))
	default:
		w.dataKey, w.previous = newDataKey(), nil
	}
	return w.setRecipients(recipients)
}

func containsAll(all, some []string) bool {
	return !slices.ContainsFunc(some, func(s string) bool { return !slices.Contains(all, s) })
}

func readPlain(format Format, plain []byte) (*tree, error) {
	t, err := readTree(format, plain)
	if err != nil {
		return nil, err
	}
	for _, document := range t.documents {
		for _, entry := range document.children {
			if isMetadata(format, entry) {
				return nil, entry.errorf("the key %s is reserved for SOPS: is the file encrypted already?", entry.key)
			}
		}
	}
	if format == YAML {
		t.documents = slices.DeleteFunc(t.documents, func(document *node) bool { return len(document.children) == 0 })
	}
	if len(t.documents) == 0 {
		return nil, &Error{Message: "the file is empty"}
	}
	return t, nil
}

func newDataKey() []byte {
	key := make([]byte, dataKeyBytes)
	rand.Read(key)
	return key
}

// writer encrypts one file.
type writer struct {
	format   Format
	rules    Rules
	metadata *node
	dataKey  []byte
	previous *Plaintext // a version with the same data key, or nil
}

func (p *Plaintext) writer() *writer {
	return &writer{
		format:   p.file.Format,
		rules:    p.file.Rules,
		metadata: &node{kind: mapNode, key: metadataKey, children: slices.Clone(p.file.metadata.children)},
		dataKey:  p.dataKey,
		previous: p,
	}
}

func (w *writer) setRecipients(recipients []string) error {
	if len(recipients) == 0 {
		return errors.New("no age recipient to encrypt for")
	}
	list := &node{kind: listNode, key: "age"}
	for i, recipient := range recipients {
		if slices.Contains(recipients[:i], recipient) {
			continue
		}
		wrapped, err := w.wrap(recipient)
		if err != nil {
			return fmt.Errorf("recipient %d: %w", i+1, err)
		}
		entries := []*node{{key: "enc", value: wrapped}, {key: "recipient", value: recipient}}
		list.children = append(list.children, &node{kind: mapNode, children: entries})
	}
	w.metadata.set(list)
	return nil
}

// wrap returns the data key, encrypted for a recipient.
func (w *writer) wrap(recipient string) (string, error) {
	if w.previous != nil {
		if i := slices.Index(w.previous.file.Recipients, recipient); i >= 0 {
			return w.previous.file.metadata.wrappedKeys[i].text(), nil
		}
	}
	return agekey.Wrap(w.dataKey, recipient)
}

func (w *writer) write(t *tree) ([]byte, error) {
	leaves, err := t.leaves(w.rules)
	if err != nil {
		return nil, err
	}
	aead := newCipher(w.dataKey)
	plain, stored := make([]any, len(leaves)), w.previous.reusable(leaves)
	for i, l := range leaves {
		plain[i] = l.value
		switch {
		case !l.encrypted:
			stored[i] = l.value
			continue
		case stored[i] == nil:
			stored[i] = encryptValue(aead, l.value, l.context())
		}
		if l.kind == commentNode && !l.inList() { // In a list, sops stores an encrypted comment as an item.
			stored[i] = comment(stored[i].(string))
		}
	}
	now := time.Now().UTC().Format(time.RFC3339)
	w.metadata.set(&node{key: "lastmodified", value: now})
	w.metadata.set(&node{key: "mac", value: encryptValue(aead, computeMAC(w.rules, leaves, plain), now)})
	return w.writeWithMetadata(t.with(leaves, stored))
}

func (w *writer) writeWithMetadata(t *tree) ([]byte, error) {
	syntax, entries := w.format, []*node{w.metadata}
	switch w.format {
	case Binary:
		syntax = JSON
	case Dotenv:
		entries = flattenMetadata(w.metadata)
	}
	for _, document := range t.documents {
		document.children = append(document.children, entries...)
	}
	text, err := t.write(syntax)
	if err != nil {
		return nil, err
	}
	// The caller is about to replace the only plaintext. A rule that matches comments can give a different result once
	// they are encrypted, so check that the file can be decrypted.
	f, err := Parse("", text)
	if err == nil {
		_, err = f.decryptWith(w.dataKey)
	}
	if err != nil {
		return nil, &Error{Message: "the encrypted file would be unreadable: " +
			"remove the comments next to those that the encryption rule matches, or use a rule about keys"}
	}
	return text, nil
}

// reusable returns, for each leaf, a ciphertext of p that has the same plaintext under the same keys, or nil. It
// prefers the one at the same position. It never uses one twice, because that would reveal that two values are equal.
func (p *Plaintext) reusable(leaves []leaf) []any {
	found := make([]any, len(leaves))
	if p == nil {
		return found
	}
	used := make([]bool, len(p.plain))
	samePlace := func(l leaf) string { return fmt.Sprint(l.document, l.path()) }
	anyPlace := func(leaf) string { return "" }
	for _, place := range []func(leaf) string{samePlace, anyPlace} {
		identify := func(l leaf, plain any) [4]string {
			text, typ := marshalValue(plain)
			if typ == Float { // 1.0 is printed as 1
				typ = Int
			}
			return [4]string{place(l), l.context(), string(typ), text}
		}
		unused := map[[4]string][]int{}
		for i, l := range p.file.leaves {
			if l.encrypted && !used[i] && p.plain[i] != l.value {
				id := identify(l, p.plain[i])
				unused[id] = append(unused[id], i)
			}
		}
		for i, l := range leaves {
			if id := identify(l, l.value); l.encrypted && found[i] == nil && len(unused[id]) > 0 {
				old := unused[id][0]
				found[i] = p.file.leaves[old].text()
				used[old], unused[id] = true, unused[id][1:]
			}
		}
	}
	return found
}
