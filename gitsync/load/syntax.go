package load

import (
	"bytes"
	"io"
	"regexp"
	"slices"
	"sort"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"
)

func looksLikeTemplate(line []byte) bool { return bytes.Contains(line, []byte("{{")) }

var lineInError = regexp.MustCompile(`^line (\d+): `)

// syntaxProblem explains an error of the YAML parser. The parser's message is hard to understand, and its line is where
// the broken part begins, not where the mistake is. So this looks for the usual mistakes in the text.
func (d document) syntaxProblem(err error) (at position, message string) {
	text := d.text
	message = strings.TrimPrefix(err.Error(), "yaml: ")
	at = position{1, 1}
	if m := lineInError.FindStringSubmatch(message); m != nil {
		message = message[len(m[0]):]
		at = startOfLine(text, d.line(atoi(m[1])))
	}
	switch {
	case strings.HasPrefix(message, "unknown anchor '"):
		name := strings.Split(message, "'")[1]
		if i := bytes.Index(text, []byte("*"+name)); i >= 0 {
			at = positionOf(text, i)
		}
		message = noAnchor
	case signErrors.MatchString(message) && signs.Match(lineOf(text, at.line)) && !entity.Match(lineOf(text, at.line)):
		line := lineOf(text, at.line)
		sign := signs.FindSubmatchIndex(line)[2]
		return position{line: at.line, col: 1 + utf8.RuneCount(line[:sign])}, signMeans[line[sign]]
	case strings.Contains(message, "exceeded max depth"):
		message = "is nested far too deep"
	default:
		at, message = usualMistake(text, at, err, message)
	}
	return at, message
}

// signErrors matches the parser's errors about text that begins with a special character of YAML.
var signErrors = regexp.MustCompile(
	"cannot start any token|expected (URI escape|whitespace or line break|alphabetic or numeric)")

// signs matches a value that begins with a special character of YAML.
var signs = regexp.MustCompile("(?:^|[\\s\\[{,])([!*&@%`])(?:[^`]|$)")

// signMeans has the message for each special character.
var signMeans = map[byte]string{
	'!': notTag,
	'*': "begins with *, which YAML takes for an alias: put text in quotes",
	'&': "begins with &, which YAML takes for an anchor: put text in quotes",
	'@': reservedSign,
	'%': reservedSign,
	'`': reservedSign,
}

const reservedSign = "begins with a sign that YAML keeps for itself: put text in quotes"

// tabErrors matches the parser's errors about tabs.
var tabErrors = regexp.MustCompile("cannot start any token|found a tab")

// usualMistake looks in the text for the mistake behind an error. If it finds none, it returns the parser's message. at
// is the parser's place.
func usualMistake(text []byte, at position, err error, message string) (position, string) {
	if line, ok := findLine(text, looksLikeTemplate); ok {
		return startOfLine(text, line), "is not YAML: it looks like an unrendered template ({{ … }}): " +
			"commit what the template renders to"
	}
	if line, ok := findLine(text, tabIndented); ok && tabErrors.MatchString(message) {
		tab := bytes.IndexByte(lineOf(text, line), '\t')
		return position{line: line, col: tab + 1}, "is not YAML: indent with spaces, not tabs"
	}
	if strings.HasPrefix(message, "did not find expected") {
		line := brokenLine(text, err)
		at = startOfLine(text, line)
		if misindented(text, line) {
			message = "no line above is indented like this one"
		}
	}
	if tab := bytes.IndexByte(lineOf(text, at.line), '\t'); tab >= 0 && tabIndented(lineOf(text, at.line)) {
		return position{line: at.line, col: tab + 1}, "is not YAML: indent with spaces, not tabs"
	}
	if odd, advice := pasted(text, at.line); advice != "" {
		return odd, advice
	}
	if strings.HasPrefix(message, "mapping values are not allowed") {
		message = "a key is not allowed here: " +
			`indent this line like its neighbours, or put a text that has ": " in it in quotes`
	}
	return at, "is not YAML: " + message
}

// readAhead is how many lines the YAML parser reads beyond the one that it cannot parse, not counting comments.
const readAhead = 8

// brokenLine returns the line that causes err: the first line at which the text, cut off after that line, fails with
// the same error. It tries only the last few lines that the parser read before it gave up.
func brokenLine(text []byte, err error) int {
	rest := byteReader{bytes.NewReader(text)}
	_ = readYAML(rest)
	lines := bytes.SplitAfter(text[:len(text)-rest.Len()], []byte("\n"))
	first := max(1, len(lines)-readAhead)
	return first + sort.Search(len(lines)-first, func(more int) bool {
		return readYAML(bytes.NewReader(bytes.Join(lines[:first+more], nil))).Error() == err.Error()
	})
}

// readYAML reads all documents, and returns the error that ended the reading: io.EOF if there was no other.
func readYAML(r io.Reader) (err error) {
	for decoder := yaml.NewDecoder(r); err == nil; {
		err = decoder.Decode(&yaml.Node{})
	}
	return err
}

// byteReader returns one byte at a time, so that what is left shows how far the parser has read.
type byteReader struct{ *bytes.Reader }

func (r byteReader) Read(p []byte) (int, error) { return r.Reader.Read(p[:min(1, len(p))]) }

var itemIndent = regexp.MustCompile(`^ *(- +)*`)

// misindented reports whether a line is indented less than some earlier line, yet lines up with none of them. The text
// after a list item's dash also counts as an indentation level.
func misindented(text []byte, line int) bool {
	column, left := startOfLine(text, line).col, false
	for _, above := range bytes.Split(text, []byte("\n"))[:line-1] {
		item := 1 + len(itemIndent.Find(above))
		if item == column || startOfLine(above, 1).col == column {
			return false
		}
		left = left || item > column
	}
	return left
}

// tabIndented reports whether the indentation of a line that is not empty has a tab.
func tabIndented(line []byte) bool {
	indent := line[:len(line)-len(bytes.TrimLeft(line, " \t"))]
	return bytes.IndexByte(indent, '\t') >= 0 && len(indent) < len(line)
}

// findLine returns the number of the first line that matches.
func findLine(text []byte, match func([]byte) bool) (int, bool) {
	lines := bytes.Split(text, []byte("\n"))
	i := slices.IndexFunc(lines, match)
	return i + 1, i >= 0
}

// startOfLine returns the position after a line's indentation.
func startOfLine(text []byte, line int) position {
	content := lineOf(text, line)
	return position{line: line, col: 1 + len(content) - len(bytes.TrimLeft(content, " \t"))}
}
