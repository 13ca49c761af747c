package agekey

import (
	"slices"
	"strings"
	"testing"
)

// FuzzKey checks that an accepted file has each identity once, and that no error repeats the file's secret.
func FuzzKey(f *testing.F) {
	_, secret, err := Generate()
	if err != nil {
		f.Fatal(err)
	}
	f.Add("\ufeff# created today\r\n", "\r\n")
	f.Add("age1", "\nAGE-PLUGIN-X")
	f.Fuzz(func(t *testing.T, before, after string) {
		key, err := Parse([]byte(before + secret + after))
		if err != nil {
			if strings.Contains(err.Error(), strings.TrimSpace(secret)) {
				t.Error("the error has the secret")
			}
			return
		}
		recipients := slices.Sorted(slices.Values(key.Recipients()))
		if len(recipients) == 0 || len(slices.Compact(recipients)) != len(key.identities) {
			t.Errorf("the recipients are %v", key)
		}
	})
}
