package project

import "testing"

func TestOneLinePerVariable(t *testing.T) {
	for text, want := range map[string]string{
		"A=1\n\n  # a comment\n\tB=2":         "A=1\n\n# a comment\nB=2",
		"KEY=\"BEGIN\nbWFkZQ==\nEND\"\nB=2\n": `KEY="BEGIN\nbWFkZQ==\nEND"` + "\n\n\nB=2\n",
		"KEY='a\r\nb'\r\n":                    `KEY='a\nb'` + "\r\n\n",
		"HOST=\"a\nPASSWORD=b\nC=\"c\"\n":     "HOST=\"a\nPASSWORD=b\nC=\"c\"\n",
	} {
		if got := OneLinePerVariable(text); got != want {
			t.Errorf("%q becomes %q, want %q", text, got, want)
		}
	}
}
