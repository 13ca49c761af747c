package sockets

import (
	"testing"
)

func TestParseProcAddress(t *testing.T) {
	for text, want := range map[string]string{
		"0100007F:1F90":                         "127.0.0.1:8080",
		"00000000:0016":                         "0.0.0.0:22",
		"00000000000000000000000000000000:01BB": "0.0.0.0:443",
		"0000000000000000FFFF0000010200C0:0050": "192.0.2.1:80",
		"000080FE00000000FF00000000000001:0050": "[fe80::ff:100:0]:80",
		"nonsense":                              "",
	} {
		got := ""
		if at, ok := parseProcAddress(text); ok {
			got = at.String()
		}
		if got != want {
			t.Errorf("%s is %q, want %q", text, got, want)
		}
	}
}
