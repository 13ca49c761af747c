package load

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/mainstay-cluster/mainstay/gitsync/load/child"
)

// withRules returns the schema of a spec that has the given rules.
func withRules(rules string) string {
	return `{type: object, x-kubernetes-validations: [` + rules + `], properties: {` +
		`size: {type: integer, default: 1}, text: {type: string, maxLength: 7000}, a: {type: string}, ` +
		`list: {type: array, maxItems: 1000, items: {type: integer}}, long: {type: array, items: {type: integer}}}}`
}

func TestAnObjectIsCheckedAgainstTheRulesInForce(t *testing.T) {
	var l Loader
	for _, step := range []struct{ rule, want string }{
		{"self.size == 1", "[] []"},
		{"self.size == 2", "[a.yaml:4:1: Widget default/a: spec: breaks the rule self.size == 2] []"},
		{"self.size != oldSelf.size", "rules that use oldSelf are skipped (1 in this definition)"},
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
		"one evaluation": {rule("self.list.all(a, a in self.list)"), list, oneRule},
		"just enough":    {strings.Repeat(search, 20), longText, ""},
		"one object":     {strings.Repeat(search, 21), longText, together},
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

// ruledTree returns a Widget, and a definition whose second rule is the given one.
func ruledTree(rule, spec string) Tree {
	crd := widgetsWith(withRules(`{rule: "true"}, {rule: "` + rule + `"}`))
	return Files(map[string][]byte{"crd.yaml": []byte(crd), "a.yaml": []byte(widgetWith(spec))}, "")
}

func TestARuleThatExceedsTheLimitsOfItsProcessIsNamed(t *testing.T) {
	const inObject, inDefinition = "a.yaml:4:1: Widget default/a: spec", "x-kubernetes-validations[1].rule"
	const short = 3 * time.Second
	long := "{a: " + strings.Repeat("x", 400_000) + "}"
	for name, tc := range map[string]struct {
		rule, spec, at string
		time           time.Duration
	}{
		"a huge text":   {"self.a.replace('x', self.a) != ''", long, inObject, maxRuleTime},
		"growing lists": {"[[1]]" + strings.Repeat(".map(x, x+x)", 35) + ".size() > 0", "{}", inObject, short},
		"growing types": {"[1]" + strings.Repeat(".map(x, {x: x})", 30) + " == []", "{}", inDefinition, short},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			_, problems, err := (&Loader{ruleTime: tc.time}).Load(t.Context(), ruledTree(tc.rule, tc.spec))
			want := tc.at + ": takes too much time or memory to check with this rule: " + tc.rule[:20]
			if err != nil || len(problems) != 1 || !strings.Contains(problems[0].String(), want) {
				t.Errorf("problems %v and error %v, want %q", problems, err, want)
			}
		})
	}
}

func TestOnlyRulesThatHaveNotBeenCheckedNeedAProcess(t *testing.T) {
	const missing = "/does/not/exist"
	l := Loader{Program: missing}
	files := map[string][]byte{"crd.yaml": []byte(widgetsWith(withRules(""))), "a.yaml": []byte(widgetWith("{}"))}
	for i, step := range []struct {
		program string
		tree    Tree
		want    error
	}{
		{missing, Files(files, ""), nil},
		{missing, ruledTree("true", "{}"), child.ErrUnavailable},
		{child.Self, ruledTree("true", "{}"), nil}, // the failure was not cached
		{missing, ruledTree("true", "{}"), nil},
		{missing, ruledTree("true", "{size: 2}"), child.ErrUnavailable},
	} {
		l.Program = step.program
		if _, problems, err := l.Load(t.Context(), step.tree); len(problems) > 0 || !errors.Is(err, step.want) {
			t.Errorf("step %d: problems %v and error %v, want only the error %v", i, problems, err, step.want)
		}
	}
}

func TestADeadlineDoesNotRejectRules(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
	defer cancel()
	endless := ruledTree("[[1]]"+strings.Repeat(".map(x, x+x)", 35)+".size() > 0", "{}")
	if _, problems, err := new(Loader).Load(ctx, endless); len(problems) > 0 || !errors.Is(err, ctx.Err()) {
		t.Errorf("problems %v and error %v, want only the error %v", problems, err, ctx.Err())
	}
}
