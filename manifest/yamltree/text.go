package yamltree

import (
	"bytes"
	"slices"
	"unicode/utf8"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/limits"
)

// ByteOrderMark may be at the beginning of a file, and is removed.
var ByteOrderMark = []byte("\ufeff")

// CheckText reports files that no parser should see, such as binary files and files with merge conflicts. For such
// files, ok is false. Otherwise it returns the text without a byte order mark.
func CheckText(data []byte, p *Problems) (text []byte, ok bool) {
	if message := unreadableFormat(data); message != "" {
		p.FailFile(object.CodeInvalidFile, Start(), "%s", message)
		return nil, false
	}
	text = bytes.TrimPrefix(data, ByteOrderMark)
	if offset, message := firstBadCharacter(text); message != "" {
		p.Addf(object.CodeInvalidCharacter, positionOf(text, offset), "%s", message)
		p.brokenText = true
		return nil, false
	}
	if offset, ok := conflictMarker(text); ok {
		p.Addf(object.CodeSyntaxError, positionOf(text, offset), "merge conflict: resolve it and remove the markers")
		p.brokenText = true
		return nil, false
	}
	return text, true
}

// unreadableFormat returns a message if the file starts with the signature of a known unreadable format, and ""
// otherwise.
func unreadableFormat(data []byte) string {
	begins := func(prefixes ...string) bool {
		return slices.ContainsFunc(prefixes, func(p string) bool { return bytes.HasPrefix(data, []byte(p)) })
	}
	switch {
	case begins("version https://git-lfs.github.com/spec/"):
		return "is a Git LFS pointer, not a manifest: keep manifests in Git itself, or list the file in .mainstayignore"
	case begins("\xff\xfe", "\xfe\xff"):
		return "is UTF-16 or UTF-32 text: save it as UTF-8"
	case begins("-----BEGIN AGE ENCRYPTED FILE-----", "age-encryption.org/"):
		return "is encrypted with age as a whole: decrypt it with `age -d`, and run `mainstay secret encrypt` on it"
	case begins("\x1f\x8b", "\x89PNG", "PK\x03\x04"):
		return "is a binary file: list it in .mainstayignore, or rename it"
	}
	return ""
}

// firstBadCharacter finds the first character that no manifest may hold, not even in a comment. message is "" if there
// is none.
func firstBadCharacter(text []byte) (offset int, message string) {
	for i := 0; i < len(text); {
		c := text[i]
		switch {
		case c >= utf8.RuneSelf:
			r, n := utf8.DecodeRune(text[i:])
			if r == utf8.RuneError && n == 1 {
				return i, "is not UTF-8: save the file as UTF-8"
			}
			if IsBidiControl(r) {
				return i, "contains an invisible character that changes the direction of text, " +
					"so that what you see differs from what runs: remove it"
			}
			i += n
			continue
		case c == 0:
			return i, "contains a NUL byte: a manifest is text"
		case c == '\r' && (i+1 == len(text) || text[i+1] != '\n'):
			return i, "ends lines with CR alone: save the file with LF or CR LF"
		case c < ' ' && c != '\t' && c != '\n' && c != '\r', c == 0x7f:
			return i, "contains a control character: remove it, or write it as an escape in double quotes"
		}
		i++
	}
	return 0, ""
}

// IsBidiControl reports whether r is one of the bidirectional controls that "Trojan Source" attacks use.
func IsBidiControl(r rune) bool {
	return r >= '\u202a' && r <= '\u202e' || r >= '\u2066' && r <= '\u2069'
}

var conflictMarks = [][]byte{[]byte("<<<<<<< "), []byte(">>>>>>> ")}

// conflictMarker finds a line that begins with one of Git's conflict markers. No valid line of YAML begins that way.
func conflictMarker(text []byte) (offset int, ok bool) {
	for _, mark := range conflictMarks {
		if bytes.HasPrefix(text, mark) {
			return 0, true
		}
		if i := bytes.Index(text, append([]byte("\n"), mark...)); i >= 0 {
			return i + 1, true
		}
	}
	return 0, false
}

// positionOf converts an offset in a text into a position.
func positionOf(text []byte, offset int) Position {
	before := text[:min(offset, len(text))]
	start := bytes.LastIndexByte(before, '\n') + 1
	return Position{Line: 1 + bytes.Count(before, []byte("\n")), Column: 1 + utf8.RuneCount(before[start:])}
}

// LineOf returns a line's text, without the line ending; lines count from 1.
func LineOf(text []byte, line int) []byte {
	for ; line > 1; line-- {
		i := bytes.IndexByte(text, '\n')
		if i < 0 {
			return nil
		}
		text = text[i+1:]
	}
	text, _, _ = bytes.Cut(text, []byte("\n"))
	return bytes.TrimSuffix(text, []byte("\r"))
}

// isTooDense reports a document that may hold so many values that parsing would take too much memory. It counts what
// can separate or begin a value, also within strings.
func isTooDense(text []byte, at Position, p *Problems) bool {
	if len(text) <= limits.DenseValues {
		return false
	}
	values := -bytes.Count(text, []byte("\r\n"))
	for _, separator := range []string{"\n", "\r", "\u0085", "\u2028", "\u2029", ",", "[", "{", "- ", "? "} {
		values += bytes.Count(text, []byte(separator))
	}
	if values <= max(limits.DenseValues, len(text)/limits.DenseBytes) {
		return false
	}
	const format = "has more than %d values or lines in one document: " +
		"split it; if it is data, list it in .mainstayignore"
	p.FailFile(object.CodeLimitExceeded, at, format, limits.DenseValues)
	return true
}
