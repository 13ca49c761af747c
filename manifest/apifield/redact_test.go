package apifield

import "testing"

func TestRedactHidesNamesThatMayBeSecrets(t *testing.T) {
	for _, tc := range []struct{ kind, path, want string }{
		{"Secret", "data[hunter2]", "data[…]"},
		{"Secret", "data[tls.key]", "data[tls.key]"},
		{"Pod", "spec.containers[0].image", "spec.containers[0].image"},
	} {
		if got := Redact(tc.kind, tc.path); got != tc.want {
			t.Errorf("Redact(%q, %q) = %q, want %q", tc.kind, tc.path, got, tc.want)
		}
	}
}
