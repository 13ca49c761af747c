package setup

import (
	"strings"
	"testing"
)

func TestQuestionsAreRepeatedUntilTheAnswerIsValid(t *testing.T) {
	var p production
	var out strings.Builder
	if err := p.ask(strings.NewReader("ops\nops@example.com\n\nslack=https://example.com/a\n"), &out); err != nil {
		t.Fatal(err)
	}
	want := production{acmeEmail: "ops@example.com", alerts: "slack=https://example.com/a", isInteractive: true}
	if p != want || !strings.Contains(out.String(), "must be an e-mail address") {
		t.Errorf("the choices are %+v after:\n%s", p, &out)
	}
	if err := p.ask(strings.NewReader("\n"), &out); err == nil {
		t.Error("the end of the input was taken for an answer")
	}
}
