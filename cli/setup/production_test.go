package setup

import (
	"bufio"
	"io"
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
	want.answers, want.questions = p.answers, &out
	if p != want || !strings.Contains(out.String(), "must be an e-mail address") {
		t.Errorf("the choices are %+v after:\n%s", p, &out)
	}
	if err := p.ask(strings.NewReader("\n"), &out); err == nil {
		t.Error("the end of the input was taken for an answer")
	}
}

func TestChoiceNeedsAnAnswer(t *testing.T) {
	p := production{answers: bufio.NewScanner(strings.NewReader("3\nweb\n2\n\n")), questions: io.Discard}
	for _, want := range []int{1, 0} {
		if got, ok := p.choose("Which service?", "api", "web"); got != want || !ok {
			t.Errorf("got %d, %t, want %d", got, ok, want)
		}
	}
	if _, ok := p.choose("Which service?", "api", "web"); ok {
		t.Error("the end of the input was taken for an answer")
	}
}
