package fetch

import (
	"bytes"
	"path"
	"regexp"
	"strings"
	"testing"
)

// FuzzIndex checks that further lines of a chart repository's index never change what was kept of those before them.
func FuzzIndex(f *testing.F) {
	f.Add("entries:\n  web:\n  - name: web\n    urls:\n    - web-1.tgz\n    version: 1.0.0", "  - version: 2.0.0\n")
	f.Fuzz(func(t *testing.T, index, more string) {
		part, partErr := reduceIndex(strings.NewReader(index + "\n"))
		whole, wholeErr := reduceIndex(strings.NewReader(index + "\n" + more))
		if partErr != nil || wholeErr != nil {
			return
		}
		for chart, text := range part {
			if !bytes.HasPrefix(whole[chart], text) {
				t.Errorf("the versions %q of %q become %q", text, chart, whole[chart])
			}
		}
	})
}

// FuzzVersionTag checks that an update chooses only a tag with the same prefix and suffix.
func FuzzVersionTag(f *testing.F) {
	f.Add("v1.25.3-alpine", "v1.26.0-alpine")
	f.Add("1.2", "1.99999999999999999999")
	validTag := regexp.MustCompile(`^\w[\w.-]*$`)
	f.Fuzz(func(t *testing.T, current, offered string) {
		pattern := Minor.pattern(current)
		if pattern == "" || !validTag.MatchString(current) {
			return
		}
		got := highestTag([]string{offered}, pattern, current)
		if matches, _ := path.Match(pattern, got); !matches {
			t.Errorf("%q does not match %q", got, pattern)
		}
	})
}
