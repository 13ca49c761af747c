package cli

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/cli/clitest"
	"github.com/mainstay-cluster/mainstay/cli/get"
	"github.com/mainstay-cluster/mainstay/cli/history"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

func TestHistoryShowsSignersOnlyIfThereAreAny(t *testing.T) {
	show := func(signer *object.Signer) string {
		rev := clitest.Held(testNow)
		rev.Spec.Signer = signer
		commits := []history.Commit{history.CommitOf(rev, ""), history.CommitOf(clitest.Held(testNow), "")}
		var out strings.Builder
		if err := history.Print(&out, commits, testNow); err != nil {
			t.Fatal(err)
		}
		if err := json.NewEncoder(&out).Encode(commits); err != nil {
			t.Fatal(err)
		}
		return strings.Join(strings.Fields(out.String()+get.DescribeRevision(rev, testNow)), " ")
	}
	if got := show(nil); strings.Contains(strings.ToLower(got), "signer") {
		t.Errorf("without a signer: %s", got)
	}
	got := show(&object.Signer{Name: "Bob <bob@example.com>", Key: "ABCD", Merge: true})
	for _, want := range []string{
		"AUTHOR SIGNER OBJECTS",
		"Bob (merged) would delete",
		"- would delete",
		`"key":"ABCD","merge":true`,
		"Signer: Bob <bob@example.com>, key ABCD (signed the merged branch)",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("%q is missing from: %s", want, got)
		}
	}
	if got := show(&object.Signer{Name: "\x1b[2JBob"}); strings.Contains(got, "\x1b") {
		t.Errorf("a signer's name controls the terminal: %q", got)
	}
}
