package load

import (
	"fmt"
	"strings"
	"testing"
)

// withRules returns the schema of a spec that has the given rules.
func withRules(rules string) string {
	return `{type: object, x-kubernetes-validations: [` + rules + `], properties: {` +
		`size: {type: integer, default: 1}, text: {type: string, maxLength: 7000}, ` +
		`list: {type: array, maxItems: 1000, items: {type: integer}}, long: {type: array, items: {type: integer}}}}`
}

func TestAnObjectIsCheckedAgainstTheRulesInForce(t *testing.T) {
	var l Loader
	for _, step := range []struct{ rule, want string }{
		{"self.size == 1", "[] []"},
		{"self.size == 2", "[a.yaml:4:1: Widget default/a: spec: breaks the rule self.size == 2] []"},
		{"self.size != oldSelf.size", "rules that use oldSelf are not checked"},
	} {
		crd := widgetsWith(withRules("{rule: " + step.rule + "}"))
		files := map[string][]byte{"a.yaml": []byte(widgetWith("{}")), "crd.yaml": []byte(crd)}
		set, problems, err := l.Load(t.Context(), Files(files, ""))
		if got := fmt.Sprint(problems, set.Notes); err != nil || !strings.Contains(got, step.want) {
			t.Errorf("with %s: %s, %v; want %s", step.rule, got, err, step.want)
		}
	}
}

// search is a rule that costs just under half a million units for longText, but takes no time.
const search = `{rule: "self.text.contains(self.text)"},`

var longText = "{text: " + strings.Repeat("a", 7000) + "}"

func TestExpensiveRulesAreRejected(t *testing.T) {
	const (
		estimated = "could take too much work"
		oneRule   = "takes too much work to check with this rule"
		together  = "takes too much work to check: simplify"
	)
	rule := func(text string) string { return `{rule: "` + text + `"}` }
	list := "{list: [" + strings.Repeat("1,", 1000) + "]}"
	for name, tc := range map[string]struct{ rules, spec, want string }{
		"a huge list":    {rule("lists.range(9999999999).size() > 0"), "{}", estimated},
		"no maxItems":    {rule("self.long.all(a, self.long.all(b, a == b))"), "{}", estimated},
		"a long rule":    {rule(strings.Repeat("[] == [] && ", 2000) + "true"), "{}", together},
		"growing types":  {rule("[1]" + strings.Repeat(".map(x, {x: x})", 9) + " == []"), "{}", "computed keys"},
		"plain braces":   {rule(strings.Repeat("'map'.matches('p{1,2}') && {'a': 1} != {} && ", 9) + "true"), "{}", ""},
		"one evaluation": {rule("self.list.all(a, a in self.list)"), list, oneRule},
		"just enough":    {strings.Repeat(search, 20), longText, ""},
		"one object":     {strings.Repeat(search, 21), longText, together},
		"long loops":     {rule("self.list.all(a, lists.range(60).filter(b, false) == [])"), list, together},
	} {
		files := map[string]string{"crd.yaml": widgetsWith(withRules(tc.rules)), "a.yaml": widgetWith(tc.spec)}
		_, problems := loadFiles(t, files)
		if len(problems) != min(len(tc.want), 1) || !strings.Contains(fmt.Sprint(problems), tc.want) {
			t.Errorf("%s: problems %.300q, want %q", name, problems, tc.want)
		}
	}
}

func TestRulesCountTowardTheLimitOfTheTree(t *testing.T) {
	schema := withRules(strings.Repeat(search, 19))
	files := map[string]string{"crd.yaml": widgetsWith(schema)}
	for _, name := range []string{"a", "b", "c", "d"} {
		files[name+".yaml"] = strings.Replace(widgetWith(longText), "name: a", "name: "+name, 1)
	}
	const want = "c.yaml:1:1: Widget default/c: the custom resources up to this one take too much work"
	if _, problems := loadFiles(t, files); len(problems) != 1 || !strings.HasPrefix(problems[0], want) {
		t.Errorf("problems %q, want %q", problems, want)
	}
}
