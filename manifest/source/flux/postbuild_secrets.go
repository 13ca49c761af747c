package flux

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/fluxcd/pkg/envsubst"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/encrypted"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// secretVariable is a variable from a Secret, or one that is encrypted in Git.
type secretVariable struct {
	from  source.ID
	value string // as it must arrive: with its inner line breaks
}

var (
	variableUse = regexp.MustCompile(`\$\{#?(\w+)`)
	// doubledDollar does not match $${, which is the usual way to write a literal ${.
	doubledDollar = regexp.MustCompile(`\$\$([^{]|$)`)
)

const (
	alteredDollar = "has a secret value with $$, which postBuild would turn into $: write the value as it must " +
		"arrive, and annotate the object with " + substituteSwitch + ": disabled"
	alteredVariable = "uses a secret variable whose value would change, because postBuild reads the result as one " +
		"line of YAML: pass the Secret with secretKeyRef, or with valuesFrom and literal: true. A value of one line " +
		"also works with single quotes in it, if the variable is the whole text"
)

// secretsIn returns the names of the secret variables that a text uses.
func (v *variables) secretsIn(text string) (names []string) {
	for _, use := range variableUse.FindAllStringSubmatch(strings.ReplaceAll(text, "$$", ""), -1) {
		if _, ok := v.secrets[use[1]]; ok {
			names = append(names, use[1])
		}
	}
	return names
}

// checkName reports a name or a namespace that uses an encrypted variable.
func (s *substitution) checkName(doc *yamltree.Value) {
	for _, field := range []string{"name", "namespace"} {
		v := doc.Get("metadata").Get(field)
		for _, name := range s.secretsIn(yamltree.StringOf(v)) {
			if encrypted.HasPlaceholder(s.values[name]) {
				const text = "the %s uses the variable %s of the encrypted %s, but must be readable without a key: " +
					"write the %[1]s out, or move the variable to a plain ConfigMap"
				message := fmt.Sprintf(text, field, display.Shorten(name), s.secrets[name].from)
				s.fail(object.CodeInvalidValue, v.Position, message)
				return
			}
		}
	}
}

// checkSecrets reports the secret values that the substitution would alter in a document. written is the document
// before it was decrypted.
func (v *variables) checkSecrets(doc source.Document, written *yamltree.Value, p *yamltree.Problems) {
	isSecret := yamltree.StringOf(doc.Value.Get("kind")) == "Secret"
	if isExempt(doc.Value) || len(v.secrets) == 0 && !isSecret && written == doc.Value {
		return
	}
	result, problems := v.substitute(doc)
	if len(problems) > 0 { // they are reported when the document is substituted
		return
	}
	report := func(at *yamltree.Value, message string) {
		problem := at.Problem(object.CodeUnsupportedValue, "%s", message)
		problem.Object, problem.Subject = source.TitleOf(result.Value), encrypted.AlteredSubject
		p.Add(problem)
	}
	var check func(written, before, after *yamltree.Value, isData bool)
	check = func(written, before, after *yamltree.Value, isData bool) {
		for i, item := range before.Items {
			hasData := isSecret && before == doc.Value && before.Keys[i].Name == "stringData"
			check(written.Items[i], item, after.Items[i], isData || hasData)
		}
		switch {
		case !hasVariable(before.Text):
		case (isData || written.Text != before.Text) && doubledDollar.MatchString(before.Text):
			report(before, alteredDollar)
		case len(v.secretsIn(before.Text)) > 0 && !v.isIntact(before.Text, after):
			report(before, alteredVariable)
		}
	}
	check(written, doc.Value, result.Value, false)
}

// isIntact reports whether a result is the text with the exact values of its variables. Quotes around the whole text
// count as YAML, and so do the brackets of a list or an object.
func (v *variables) isIntact(text string, result *yamltree.Value) bool {
	want, err := envsubst.Eval(text, func(name string) (string, bool) {
		if secret, ok := v.secrets[name]; ok {
			return secret.value, true
		}
		value, ok := v.values[name]
		return value, ok
	})
	switch {
	case err != nil:
		return false
	case result.Type == yamltree.List:
		return strings.HasPrefix(want, "[") && strings.HasSuffix(want, "]")
	case result.Type == yamltree.Object:
		return strings.HasPrefix(want, "{") && strings.HasSuffix(want, "}")
	}
	singleQuoted := "'" + strings.ReplaceAll(result.Text, "'", "''") + "'"
	return want == result.Text || want == singleQuoted || want == `"`+result.Text+`"`
}
