package sops

import (
	"regexp"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/redact"
)

// Entry is a value or a comment of a file. A setting that is commented out has a Name too, and its value as Text.
type Entry struct {
	Name       string // the keys that lead to a value, joined by dots
	Text       string
	Line       int // 0 for a comment in YAML
	IsComment  bool
	IsReadable bool // the rules leave it unencrypted. For an empty value, they would.
}

// SeemsSecret guesses whether the entry holds a password. A reference or a ciphertext holds none.
func (e Entry) SeemsSecret() bool {
	text := strings.Trim(e.Text, "\"' \r")
	isValue := text != "" && !strings.HasPrefix(text, "${") && !strings.HasPrefix(text, ciphertextPrefix)
	return isValue && redact.Setting(e.Name, e.Text) != e.Text
}

// Readable returns the entries that need no key.
func (f *File) Readable() []Entry {
	all, _ := f.entries(f.tree) // Parse has accepted the tree
	return slices.DeleteFunc(all, func(e Entry) bool { return !e.IsReadable })
}

// EntriesOf returns the entries that the file would have with this plaintext. The error is an *Error.
func (f *File) EntriesOf(plain []byte) ([]Entry, error) {
	t, err := readPlain(f.Format, plain)
	if err != nil {
		return nil, err
	}
	return f.entries(t)
}

// These match a setting in a comment. The groups are its name and its value.
var (
	commentedVariable = regexp.MustCompile(`^[#\s]*(?:export\s+)?([\w.-]+)\s*=\s*([^=].*)?$`)
	commentedField    = regexp.MustCompile(`^[#\s-]*([\w.-]+):\s+(.*)$`)
)

func (f *File) entries(t *tree) (all []Entry, err error) {
	setting := commentedField
	if f.Format == Dotenv {
		setting = commentedVariable
	}
	leaves, err := t.walk(f.Rules)
	for _, l := range leaves {
		e := Entry{Line: l.line, IsComment: l.kind == commentNode, IsReadable: !l.encrypted}
		if l.value != nil {
			e.Text, _ = marshalValue(l.value)
		}
		if !e.IsComment {
			e.Name = strings.Join(l.keys(), ".")
		} else if match := setting.FindStringSubmatch(e.Text); match != nil {
			e.Name, e.Text = match[1], match[2]
		}
		all = append(all, e)
	}
	return all, err
}

// AttachMarkers moves each marker of a plain dotenv file down to its variable, or deletes it if that variable is
// missing or in encrypted. A marker is a comment that matches UnencryptedCommentRegex. To sops, it covers the next
// variable however far away that is, and all comments in between. The text of other formats is returned unchanged.
func (f *File) AttachMarkers(plain []byte, encrypted []string) (attached []byte) {
	m, _ := f.Rules.compile() // Parse has accepted the rules
	if f.Format != Dotenv || m.encrypts {
		return plain
	}
	marker := ""
	for line := range strings.Lines(string(plain)) {
		text, isComment := strings.CutPrefix(strings.TrimSuffix(line, "\n"), "#")
		name, _, isVariable := strings.Cut(line, "=")
		switch {
		case isComment && m.comment(text):
			marker, line = line, ""
		case isComment || !isVariable:
		case slices.Contains(encrypted, name):
			marker = ""
		default:
			marker, line = "", marker+line
		}
		attached = append(attached, line...)
	}
	return attached
}
