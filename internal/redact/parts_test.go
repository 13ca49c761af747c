package redact

import "testing"

func TestP11PartsOfValuesAreHidden(t *testing.T) {
	values := []string{"mysql -pmyapp123 --as user x", "db://u:p@ss word@db", "app", ""}
	for text, want := range map[string]string{
		"":                      "",
		"bad password myapp123": "bad password (hidden)",
		"\x1b[1mp@ss word!":     "\x1b[1m(hidden)!",
		"?p=p%40ss+word&":       "?p=(hidden)&",
		"no user named app":     "no user named (hidden)",
		"connection refused":    "connection refused",
	} {
		if got := Parts(text, values...); got != want {
			t.Errorf("%q becomes %q, want %q", text, got, want)
		}
	}
}
