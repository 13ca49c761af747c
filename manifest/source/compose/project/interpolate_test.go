package project

import (
	"testing"

	"github.com/compose-spec/compose-go/v2/template"
)

func TestExpansionEqualsCompose(t *testing.T) {
	silenceLog()
	vars := variables{"A": {value: "a$B"}, "E": {}}
	templates := []string{
		"$A$A_ $1 $ $$A $$$A a$", "${A}}", "${", "${}", "${A", "${A:}", "${A/x}", "${1}", `${U:-{"a":1}} ${A}`,
		"${U:-${V:-$A}}-${A}", "${U:-a-b+c}", "${U:-$$}",
	}
	for _, name := range []string{"A", "E", "U"} {
		for _, operation := range []string{"-", ":-", "+", ":+", "?", ":?"} {
			templates = append(templates, "<${"+name+operation+"x}>")
		}
	}
	for _, text := range templates {
		want, wantErr := template.Substitute(text, func(name string) (string, bool) {
			v, ok := vars[name]
			return v.value, ok
		})
		e := expansion{lookup: vars.lookup}
		err := e.expand(text, 0)
		isRefused, differs := err != nil || len(e.missing) > 0, err != nil || e.text.String() != want
		if wantErr != nil && !isRefused || wantErr == nil && differs {
			t.Errorf("%s is %q, %v; want %q, %v", text, e.text.String(), err, want, wantErr)
		}
	}
}
