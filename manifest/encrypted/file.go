// Package encrypted lets the loader handle SOPS files without a key. It replaces each encrypted value with a
// placeholder that depends only on the ciphertext, and later puts the real values into the rendered documents. Start at
// Read, then Placeholders.Fill.
package encrypted

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/agekey"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/sops"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// Role is how the content of a file is used.
type Role uint8

const (
	Documents Role = iota // as YAML or JSON. Each value gets a placeholder.
	Env                   // as KEY=VALUE lines. Each value gets a placeholder.
	Whole                 // unparsed. The file gets one placeholder.
)

// File is a SOPS file. It holds no plaintext, and is never modified.
type File struct {
	ID           string            // identifies the content and the role
	Pos          yamltree.Position // the first encrypted value
	Placeholders Placeholders

	file  *sops.File
	role  Role
	whole string                       // the placeholder, if the role is Whole
	parse func(string) (string, error) // see Parsed
}

// Parsed returns the same file with values that pass through parse once they are decrypted. syntax identifies parse.
// Its errors must not repeat the value.
func (f File) Parsed(syntax string, parse func(string) (string, error)) *File {
	f.ID, f.parse = f.ID+" "+syntax, parse
	return &f
}

// Foreign returns why no age key can decrypt the file, or "". Such a file is read anyway, so that the rest of its
// kustomization can be checked.
func (f *File) Foreign() (pos yamltree.Position, message string) {
	if err := f.file.CheckRecipients(); err != nil {
		return describe(err)
	}
	return pos, ""
}

// ReadablePasswords returns a note without a path for each readable variable that seems to be secret. In other formats,
// too many harmless fields have such names.
func ReadablePasswords(file *sops.File) (notes []object.Problem) {
	const text = "%s looks like a password, but is readable in Git: %s; change it if it was ever committed"
	remedy := "run `mainstay secret decrypt` on the file, and encrypt it again with --keys that match it"
	if file.Rules.UnencryptedCommentRegex != "" {
		remedy = "delete the comment above it, with `mainstay secret edit`"
	}
	for _, e := range file.Readable() {
		if file.Format == sops.Dotenv && e.SeemsSecret() {
			name, pos := display.Printable(cmp.Or(e.Name, "this comment")), yamltree.Position{Line: e.Line, Column: 1}
			notes = append(notes, pos.Problem(object.CodeUnencryptedSecret, text, name, remedy))
		}
	}
	return notes
}

// ReadablePasswords calls the function of that name for the file.
func (f *File) ReadablePasswords() []object.Problem { return ReadablePasswords(f.file) }

// IsEncrypted reports whether text is a SOPS file.
func IsEncrypted(text []byte) bool { return sops.IsEncrypted(text) }

// Read returns the text of a SOPS file with placeholders and without its metadata. Every value stays on its line.
// Other files are returned unchanged, with a nil File. If the file is unusable, Read reports why and returns no text.
func Read(name string, text []byte, role Role, p *yamltree.Problems) ([]byte, *File) {
	file, err := sops.ParseForeign(name, text)
	if errors.Is(err, sops.ErrNotEncrypted) {
		return text, nil
	}
	if err == nil {
		err = checkFormat(file.Format, role)
	}
	if err != nil {
		pos, message := describe(err)
		p.FailFile(object.CodeInvalidFile, pos, "%s", message)
		return nil, nil
	}
	f := &File{
		ID:           fmt.Sprint(Digest(string(text)), role, file.Format),
		Pos:          yamltree.Start(),
		Placeholders: make(Placeholders, len(file.Values)),
		file:         file,
		role:         role,
	}
	if len(file.Values) > 0 {
		f.Pos = yamltree.Position{Line: file.Values[0].Line, Column: file.Values[0].Column}
	}
	if role == Whole && len(file.Values) > 0 {
		// The metadata leaves empty lines after each document. A new recipient must not change the placeholder.
		content := bytes.TrimRight(file.Replace(func(_ int, v sops.Value) any { return v.Ciphertext }), " \t\r\n}")
		content = removedMetadata.ReplaceAll(content, []byte("\n#\n---"))
		f.whole = PlaceholderFor("file " + string(content))
		f.Placeholders[f.whole] = Shape{Type: yamltree.String, Size: len(text)}
		return []byte(f.whole), f
	}
	return file.Replace(func(_ int, v sops.Value) any {
		placeholder := PlaceholderFor(v.Ciphertext)
		f.Placeholders[placeholder] = Shape{Type: typeOf(v), Size: len(v.Ciphertext)}
		return placeholder
	}), f
}

// removedMetadata matches what remains of the metadata between two YAML documents.
var removedMetadata = regexp.MustCompile(`\n#\s+---`)

func checkFormat(format sops.Format, role Role) error {
	const text = "is encrypted in the %s format, so its keys cannot be read: " +
		"decrypt it, give it a name that ends in %s, and run `mainstay secret encrypt` on it"
	switch {
	case role == Documents && format != sops.YAML && format != sops.JSON:
		return fmt.Errorf(text, format, ".yaml")
	case role == Env && format != sops.Dotenv:
		return fmt.Errorf(text, format, ".env")
	}
	return nil
}

func typeOf(v sops.Value) yamltree.Type {
	switch v.Type {
	case sops.Int, sops.Float:
		return yamltree.Number
	case sops.Bool:
		return yamltree.Bool
	}
	return yamltree.String
}

// describe returns the position and the message of an error about a file.
func describe(err error) (yamltree.Position, string) {
	if fault, ok := errors.AsType[*sops.Error](err); ok {
		return yamltree.Position{Line: max(1, fault.Line), Column: max(1, fault.Column)}, fault.Message
	}
	return yamltree.Start(), err.Error()
}

// Recipients returns the public keys for which the file is encrypted. There is at least one.
func (f *File) Recipients() []string { return f.file.Recipients }

// Decrypt returns the real value of each placeholder, after checking the file's MAC. Otherwise it returns a problem
// without a path.
func (f *File) Decrypt(key *agekey.Key) (Plaintexts, *object.Problem) {
	values, err := f.decrypt(key)
	if err != nil {
		pos, message := describe(err)
		return nil, new(pos.Problem(object.CodeDecryptionFailed, "%s", message))
	}
	return values, nil
}

func (f *File) decrypt(key *agekey.Key) (Plaintexts, error) {
	plain, err := f.file.Decrypt(key)
	if err != nil {
		return nil, err
	}
	if f.whole != "" {
		content, err := plain.Bytes()
		return Plaintexts{f.whole: string(content)}, err
	}
	values := make(Plaintexts, len(plain.Values))
	for i, value := range plain.Values {
		text := scalarText(value)
		if f.role == Env { // as in the decrypted file; kustomize has no escapes
			text = strings.TrimSuffix(strings.ReplaceAll(text, "\n", `\n`), "\r")
		}
		if f.parse != nil {
			if text, err = f.parse(text); err != nil {
				return nil, &sops.Error{Line: f.file.Values[i].Line, Column: 1, Message: err.Error()}
			}
		}
		values[PlaceholderFor(f.file.Values[i].Ciphertext)] = text
	}
	return values, nil
}

func scalarText(value any) string {
	switch v := value.(type) {
	case float64:
		return strconv.FormatFloat(v, 'f', -1, 64)
	case time.Time:
		return v.Format(time.RFC3339Nano)
	}
	return fmt.Sprint(value)
}

// AcceptIdentity reports a problem and returns false if an identifying field of a document or list item is encrypted.
func (p Placeholders) AcceptIdentity(v *yamltree.Value, problems *yamltree.Problems) bool {
	if len(p) == 0 {
		return true
	}
	for _, o := range append([]*yamltree.Value{v}, yamltree.ListField(v, "items")...) {
		for _, field := range []string{
			"apiVersion", "kind", "metadata.name", "metadata.generateName", "metadata.namespace",
		} {
			if value, _, found := o.Lookup(field); found && p.SizeIn(value) > 0 {
				const text = "%s is encrypted, but must be readable without a key: " +
					"run `mainstay secret decrypt` and then `mainstay secret encrypt` on the file, " +
					"or set encrypted_regex: ^(data|stringData)$ in .sops.yaml and encrypt it again"
				problems.FailFile(object.CodeInvalidManifest, value.Position, text, field)
				return false
			}
		}
	}
	return true
}
