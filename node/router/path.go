package router

import (
	"net/url"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/ingress"
)

// A path has two forms here. The raw form is as in a URL, with escapes, and is what backends get. The cleaned form is
// what rules match: decoded, and without empty, "." and ".." segments.

// rawPath returns a request's path as the client sent it. URL.EscapedPath would re-encode the path if it contains a
// character such as "|", and so turn %2F into a slash.
func rawPath(u *url.URL) string {
	raw := u.RawPath
	if raw == "" {
		raw = u.EscapedPath()
	}
	if !strings.HasPrefix(raw, "/") {
		raw = "/" + raw
	}
	return escape(raw, isDelimiter)
}

// setRawPath makes net/http send exactly this path.
func setRawPath(u *url.URL, raw string) {
	u.Path, u.RawPath, u.Opaque = ingress.Decode(raw), "", raw
	if strings.HasPrefix(raw, "//") { // as Opaque, it would be sent as a host name
		u.RawPath, u.Opaque = escape(raw, needsEscaping), ""
	}
}

// isDelimiter reports whether a backend might treat a byte as the end of a path or segment, although the router does
// not.
func isDelimiter(b byte) bool { return b <= ' ' || b == 0x7f || b == '#' || b == '\\' }

// needsEscaping reports whether RFC 3986 requires a byte to be escaped in a path.
func needsEscaping(b byte) bool {
	return b >= 0x7f || b <= ' ' || strings.IndexByte("\"#<>?\\^`{|}", b) >= 0
}

// escape percent-encodes the bytes for which mustEscape returns true, and each "%" that does not begin an escape.
func escape(text string, mustEscape func(byte) bool) string {
	const digits = "0123456789ABCDEF"
	var out []byte
	copied := 0
	for i := range len(text) {
		if b := text[i]; mustEscape(b) || b == '%' && !isEscape(text[i:]) {
			out = append(append(out, text[copied:i]...), '%', digits[b>>4], digits[b&0xf])
			copied = i + 1
		}
	}
	if copied == 0 {
		return text
	}
	return string(out) + text[copied:]
}

// isEscape reports whether text begins with an escape, such as %2F.
func isEscape(text string) bool {
	const digits = "0123456789abcdefABCDEF"
	return len(text) >= 3 && text[0] == '%' &&
		strings.IndexByte(digits, text[1]) >= 0 && strings.IndexByte(digits, text[2]) >= 0
}

// cleanPath returns a decoded path as a backend is likely to understand it: without empty segments, "." and "..".
func cleanPath(p string) string {
	if !strings.Contains(p, "//") && !strings.Contains(p, "/.") && strings.HasPrefix(p, "/") {
		return p
	}
	clean := path.Clean("/" + p)
	isDir := strings.HasSuffix(p, "/") || strings.HasSuffix(p, "/.") || strings.HasSuffix(p, "/..")
	if isDir && clean != "/" {
		clean += "/"
	}
	return clean
}

// rawOffsets maps offsets in the cleaned form of a path, up to and including its length, to offsets in the raw form.
// Text that cleaning removes is attributed to the text that follows it.
func rawOffsets(raw string) []int {
	decoded := ingress.Decode(raw)
	ends := make([]int, 0, len(decoded)) // where each byte of decoded ends in raw
	for pos := 0; pos < len(raw); {
		if isEscape(raw[pos:]) {
			pos += 2
		}
		pos++
		ends = append(ends, pos)
	}
	offsets := []int{0, ends[0]}
	var kept []int // for each segment that remains, the length of offsets before it
	pos := 1
	for segment := range strings.SplitSeq(decoded[1:], "/") {
		switch {
		case segment == ".." && len(kept) > 0:
			offsets = offsets[:kept[len(kept)-1]]
			kept = kept[:len(kept)-1]
		case segment != "" && segment != "." && segment != "..":
			kept = append(kept, len(offsets))
			offsets = append(offsets, ends[pos:min(pos+len(segment)+1, len(ends))]...) // with the slash after it
		}
		pos += len(segment) + 1
	}
	return offsets
}

// maxInterpretations bounds the work for one path. Only a deliberately ambiguous path has more.
const maxInterpretations = 32

var (
	pathParameters  = regexp.MustCompile(`;[^/]*`)
	repeatedSlashes = regexp.MustCompile(`//+`)
)

// normalizations are the steps that some backends apply to a raw path, and others do not.
var normalizations = []func(string) string{
	dropParameters, // servlet containers
	strings.NewReplacer("%2F", "/", "%2f", "/").Replace,
	strings.NewReplacer("%5C", "/", "%5c", "/").Replace, // Windows
	dropParameters,
	strings.NewReplacer("%2E", ".", "%2e", ".").Replace,
	mergeSlashes,
	resolveDots,
	mergeSlashes,
}

func dropParameters(p string) string { return pathParameters.ReplaceAllString(p, "") }

func mergeSlashes(p string) string { return repeatedSlashes.ReplaceAllString(p, "/") }

// resolveDots removes "." and ".." as in RFC 3986, which treats an empty segment like any other.
func resolveDots(p string) string {
	var kept []string
	segments := strings.Split(p[1:], "/")
	for i, segment := range segments {
		if segment == ".." && len(kept) > 0 {
			kept = kept[:len(kept)-1]
		}
		if segment != "." && segment != ".." {
			kept = append(kept, segment)
		} else if i == len(segments)-1 {
			kept = append(kept, "")
		}
	}
	return "/" + strings.Join(kept, "/")
}

// rawInterpretations returns a raw path after each combination of normalizations. ok is false if there are more than
// maxInterpretations.
func rawInterpretations(raw string) (all []string, ok bool) {
	all = []string{raw}
	if !strings.ContainsAny(raw, "%;") && !strings.Contains(raw, "//") && !strings.Contains(raw, "/.") {
		return all, true
	}
	for _, normalize := range normalizations {
		for _, p := range all {
			if next := normalize(p); !slices.Contains(all, next) {
				all = append(all, next)
			}
		}
		if len(all) > maxInterpretations {
			return nil, false
		}
	}
	return all, true
}

// keepSlashes protects escaped slashes from being decoded.
var keepSlashes = strings.NewReplacer("%2F", "%252F", "%2f", "%252f")

// interpretations is like rawInterpretations, but returns the decoded paths that different backends might derive from a
// raw path.
func interpretations(raw string) (all []string, ok bool) {
	all, ok = rawInterpretations(raw)
	for i, p := range all {
		all[i] = ingress.Decode(keepSlashes.Replace(p))
	}
	return all, ok
}
