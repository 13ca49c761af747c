// Package sops reads and writes the files of SOPS (https://getsops.io) that are encrypted with age: YAML, JSON, dotenv
// and binary. Parse needs no key, and File.Decrypt returns nothing until it has checked the file's MAC. No error
// repeats a value, and the package never runs a program or uses the network. Start at Parse and Encrypt.
package sops

import (
	"bytes"
	"errors"
	"fmt"
	"path"
	"slices"
)

// Format is the syntax of a file's plaintext.
type Format string

// The formats, by the names that sops uses.
const (
	YAML   Format = "yaml"
	JSON   Format = "json"
	Dotenv Format = "dotenv"
	Binary Format = "binary" // any bytes, which are encrypted as one value
	INI    Format = "ini"    // recognized, but refused
)

// FormatOf returns the format that sops chooses for a file name.
func FormatOf(name string) Format {
	switch path.Ext(name) {
	case ".yaml", ".yml":
		return YAML
	case ".json":
		return JSON
	case ".env":
		return Dotenv
	case ".ini":
		return INI
	}
	return Binary
}

// IsEncrypted reports whether text looks like a SOPS file, in any format. For nearly all other files, it costs one
// substring search. A SOPS file that is embedded in a string of another file doesn't count.
func IsEncrypted(text []byte) bool { return detect(text) != "" }

// detect returns the syntax of an encrypted file, or "". A binary file has the syntax of JSON.
func detect(text []byte) Format {
	hasLine := func(prefix string) bool {
		return bytes.HasPrefix(text, []byte(prefix)) || bytes.Contains(text, []byte("\n"+prefix))
	}
	switch {
	case !bytes.Contains(text, []byte(ciphertextPrefix)):
		return ""
	case hasLine("sops:"), hasLine(`"sops":`) && !looksLikeJSON(text):
		return YAML
	case hasLine(dotenvPrefix + "mac="):
		return Dotenv
	case hasLine("[sops]"):
		return INI
	case looksLikeJSON(text) && hasJSONMetadata(text):
		return JSON
	}
	return ""
}

// File is an encrypted file. It holds no secret, and is safe for concurrent use. Its fields must not be changed.
type File struct {
	Format     Format
	Rules      Rules
	Recipients []string // the age public keys, in the order of the file
	OtherKeys  []string // the other kinds of keys that can decrypt the file, such as "kms" and "pgp"
	Values     []Value  // the encrypted values, in the order of the file. Comments are not values.

	text     []byte
	tree     *tree // without the metadata
	metadata *metadata
	leaves   []leaf
	edits    []edit // what Replace changes, in the order of the file
}

// Value is an encrypted value. Empty strings and nulls are never encrypted.
type Value struct {
	Document     int   // counts from 0, including empty documents
	Path         []any // a string for each key, and an int for each list index. In a binary file, it is {"data"}.
	Line, Column int   // count from 1
	Type         Type
	Ciphertext   string // the whole ENC[…]. Equal values under the same keys may have the same ciphertext.
}

// Type is the type of a value's plaintext.
type Type string

// The types, with the Go type that Plaintext.Values has for each.
const (
	String Type = "str"   // string, which need not be UTF-8
	Int    Type = "int"   // int
	Float  Type = "float" // float64. Before version 3.13, sops used it for every number in JSON.
	Bool   Type = "bool"  // bool
	Time   Type = "time"  // time.Time

	commentType Type = "comment"
)

// Error is a problem in a file. Line and Column start at 1, and are 0 if unknown.
type Error struct {
	Line, Column int
	Message      string
}

func (e *Error) Error() string {
	if e.Line == 0 {
		return e.Message
	}
	return fmt.Sprintf("line %d: %s", e.Line, e.Message)
}

// ErrNotEncrypted is returned by Parse if IsEncrypted is false for the file.
var ErrNotEncrypted = errors.New("the file is not encrypted with SOPS")

var errINI = &Error{Message: "INI files are not supported: " +
	"encrypt the plain file as a whole, with `sops encrypt --input-type binary --output-type binary`"}

// Parse reads an encrypted file without decrypting it. It detects the format from the content. The name is only used to
// tell a binary file from a JSON file whose only key is "data". The error is ErrNotEncrypted or an *Error. The File
// keeps a reference to text.
func Parse(name string, text []byte) (*File, error) {
	f, err := ParseForeign(name, text)
	if err == nil {
		err = f.CheckRecipients()
	}
	if err != nil {
		return nil, err
	}
	return f, nil
}

// ParseForeign is like Parse, but also accepts a file that no age key can decrypt.
func ParseForeign(name string, text []byte) (*File, error) {
	format := detect(text)
	if format == "" {
		return nil, ErrNotEncrypted
	}
	t, err := readTree(format, text)
	if err != nil {
		return nil, err
	}
	f := &File{Format: format, text: text, tree: t}
	if err := f.takeMetadata(); err != nil {
		return nil, err
	}
	if f.leaves, err = t.leaves(f.Rules); err != nil {
		return nil, err
	}
	if err := f.findValues(); err != nil {
		return nil, err
	}
	if format == JSON && FormatOf(name) != JSON && f.isOneString() {
		f.Format = Binary
	}
	slices.SortFunc(f.edits, func(a, b edit) int { return a.start - b.start })
	return f, nil
}

func (f *File) isOneString() bool {
	entries := f.tree.documents[0].children
	if len(entries) != 1 || entries[0].key != binaryKey {
		return false
	}
	_, isString := entries[0].value.(string)
	return isString && (len(f.Values) == 0 || f.Values[0].Type == String)
}

// findValues checks that everything that the rules cover is encrypted, and fills in Values and edits.
func (f *File) findValues() error {
	for _, l := range f.leaves {
		if !l.encrypted || l.kind == commentNode {
			continue
		}
		text, _ := l.value.(string)
		c, err := parseCiphertext(text)
		if err != nil {
			return l.errorf("the value of %s %s", l.name(), err)
		}
		if l.start < 0 {
			return l.errorf("the encrypted value of %s must be written out, without an alias or escapes", l.name())
		}
		if c.typ == commentType {
			if !l.inList() {
				return l.errorf("the value of %s is an encrypted comment: restore the file from Git", l.name())
			}
			f.edits = append(f.edits, edit{span: l.span, value: removed})
			continue
		}
		f.edits = append(f.edits, edit{span: l.span, value: len(f.Values)})
		f.Values = append(f.Values, Value{
			Document:   l.document,
			Path:       l.path(),
			Line:       l.line,
			Column:     l.column,
			Type:       c.typ,
			Ciphertext: text,
		})
	}
	return nil
}
