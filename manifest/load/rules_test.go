package load_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/mainstay-cluster/mainstay/manifest/child"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/loadtest"
)

func TestRulesOfCurrentDefinitionApply(t *testing.T) {
	var l load.Loader
	for _, step := range []struct{ rule, want string }{
		{"self.size == 1", "[] [a.yaml:1:1: Widget default/a: is only stored"},
		{"self.size == 2", "[a.yaml:4:1: Widget default/a: spec: failed rule: self.size == 2] ["},
		{"self.size != oldSelf.size", "rules that use oldSelf are skipped (1 in this definition)"},
	} {
		crd := loadtest.WidgetsWith(loadtest.WithRules("{rule: " + step.rule + "}"))
		files := map[string][]byte{"a.yaml": []byte(loadtest.WidgetWith("{}")), "crd.yaml": []byte(crd)}
		set, problems, err := l.Load(t.Context(), load.Files(files, ""))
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
		estimated = "estimated rule cost exceeds the budget"
		oneRule   = "exceeds the cost limit of this rule"
		together  = "is too expensive to validate: simplify"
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
		files := map[string]string{"crd.yaml": loadtest.WidgetsWith(loadtest.WithRules(tc.rules)),
			"a.yaml": loadtest.WidgetWith(tc.spec)}
		_, problems := loadtest.Load(t, files)
		if len(problems) != min(len(tc.want), 1) || !strings.Contains(fmt.Sprint(problems), tc.want) {
			t.Errorf("%s: problems %.300q, want %q", name, problems, tc.want)
		}
	}
}

func TestRulesCountTowardTheLimitOfTheTree(t *testing.T) {
	schema := loadtest.WithRules(strings.Repeat(search, 19))
	files := map[string]string{"crd.yaml": loadtest.WidgetsWith(schema)}
	for _, name := range []string{"a", "b", "c", "d"} {
		files[name+".yaml"] = strings.Replace(loadtest.WidgetWith(longText), "name: a", "name: "+name, 1)
	}
	const want = "c.yaml:1:1: Widget default/c: the custom resources up to this one take too much work"
	if _, problems := loadtest.Load(t, files); len(problems) != 1 || !strings.HasPrefix(problems[0], want) {
		t.Errorf("problems %q, want %q", problems, want)
	}
}

func TestRulesNeedNoProcessWhenCached(t *testing.T) {
	const missing = "/does/not/exist"
	l := load.Loader{Program: missing}
	files := map[string][]byte{"crd.yaml": []byte(loadtest.WidgetsWith(loadtest.WithRules(""))),
		"a.yaml": []byte(loadtest.WidgetWith("{}"))}
	for i, step := range []struct {
		program string
		tree    load.Tree
		want    error
	}{
		{missing, load.Files(files, ""), nil},
		{missing, loadtest.TreeWithRule("true", "{}"), child.ErrUnavailable},
		{child.Self, loadtest.TreeWithRule("true", "{}"), nil}, // the failure was not cached
		{missing, loadtest.TreeWithRule("true", "{}"), nil},
		{missing, loadtest.TreeWithRule("true", "{size: 2}"), child.ErrUnavailable},
	} {
		l.Program = step.program
		if _, problems, err := l.Load(t.Context(), step.tree); len(problems) > 0 || !errors.Is(err, step.want) {
			t.Errorf("step %d: problems %v and error %v, want only the error %v", i, problems, err, step.want)
		}
	}
}

func TestRulesAreNotRejectedAtDeadline(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
	defer cancel()
	endless := loadtest.TreeWithRule("[[1]]"+strings.Repeat(".map(x, x+x)", 35)+".all(x, [x]==[x])", "{}")
	_, problems, err := new(load.Loader).Load(ctx, endless)
	if len(problems) > 0 || !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("problems %v and error %v, want only the error %v", problems, err, ctx.Err())
	}
}
