package composeview

import "testing"

func TestArgumentIsNeverKindAndName(t *testing.T) {
	for project, want := range map[string]string{"shop": "shop/web", "ingress": ""} {
		if got := (&Part{Service, project, "web"}).Argument(); got != want {
			t.Errorf("project %s: got %q, want %q", project, got, want)
		}
	}
}
