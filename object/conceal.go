package object

import (
	"cmp"
	"encoding/base64"
	"net/url"
	"slices"
	"strings"
)

// ConcealSecrets replaces each of the values in the text of a log, also if it is in base64 or escaped for a URL. Each
// line of a value counts as a value, since the text may hold only some of them.
func ConcealSecrets(text string, values [][]byte) string {
	var forms []string
	for _, value := range values {
		forms = append(forms, base64.RawStdEncoding.EncodeToString(value))
		for line := range strings.Lines(string(value)) {
			line = strings.TrimSpace(line)
			forms = append(forms, line, url.QueryEscape(line), url.PathEscape(line))
		}
	}
	slices.SortFunc(forms, func(a, b string) int { return cmp.Compare(len(b), len(a)) }) // one may begin with another
	var pairs []string
	for _, form := range forms {
		if form != "" {
			pairs = append(pairs, form, "(hidden)")
		}
	}
	return strings.NewReplacer(pairs...).Replace(text)
}
