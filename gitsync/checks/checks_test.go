package checks

import (
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

func TestOnlyWebLinksAreShown(t *testing.T) {
	for _, link := range []string{
		"javascript:alert(1)", "https://ada:sesame@example.com", "https://example.com/?a b", "//example.com",
		"https://example.com/" + strings.Repeat("a", maxLink),
	} {
		run := Run{Jobs: []Job{{Name: "test", State: object.CheckFailed, Link: link}}}
		got := Judge(Query{Names: []string{"test"}}, Report{Runs: []Run{run}})
		if got.Link != "" || !got.IsRed() {
			t.Errorf("%q gives %+v", link, got)
		}
	}
}
