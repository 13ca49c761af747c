package argo_test

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
)

// numbered returns n copies of format, each with its number.
func numbered(format string, n int) string {
	var b strings.Builder
	for i := range n {
		fmt.Fprintf(&b, format, i)
	}
	return b.String()
}

func listOf(key string, n int) string {
	return "{list: {elements: [" + numbered("{"+key+": x%d},", n) + "]}}"
}

func wantOnly(t *testing.T, lines []string, place, message string) {
	t.Helper()
	if len(lines) != 1 || !strings.Contains(lines[0], place) || !strings.Contains(lines[0], message) {
		t.Errorf("got %d lines: %.200q, want only %q at %s", len(lines), lines[:min(2, len(lines))], message, place)
	}
}

func TestLargeSetIsRefusedBeforeItTakesTheMemory(t *testing.T) {
	long := strings.Repeat("x", 100_000)
	wide := "[{? " + long + " : [" + numbered("%d,", 2000) + "]}]"
	one := func(fields string) string { return "{list: {elements: [{" + fields + "}]}}" }
	matrix := func(a, b string) string { return "{matrix: {generators: [" + a + ", " + b + "]}}" }
	for name, tc := range map[string]struct {
		generator, name string
		isGo            bool
	}{
		"matrix":             {matrix(listOf("a", 1000), listOf("b", 1000)), "{{a}}-{{b}}", false},
		"large template":     {listOf("a", 1000), "{{a}}" + long, false},
		"large Go template":  {listOf("a", 1000), "{{.a}}" + long, true},
		"repeated parameter": {one("a: " + long), strings.Repeat("{{a}}", 1000), false},
		"shared parameter":   {matrix(one("a: "+long), listOf("b", 2000)), "{{.b}}", true},
		"flattened key":      {"{list: {elementsYaml: '" + wide + "'}}", "a", false},
	} {
		t.Run(name, func(t *testing.T) {
			set := applicationSet(fmt.Sprintf("goTemplate: %t\n  generators: [%s]", tc.isGo, tc.generator), tc.name)
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			lines := loadPath(t, map[string]string{"set.yaml": set}, nil)
			runtime.ReadMemStats(&after)
			wantOnly(t, lines, "set.yaml:2:", "budget of 256 MiB")
			allocated := (after.TotalAlloc - before.TotalAlloc) >> 20
			if allocated > 100 {
				t.Errorf("allocated %d MiB", allocated)
			}
		})
	}
}

func TestChartOverItsLimitIsPaidForOnce(t *testing.T) {
	set := strings.Replace(applicationSet("generators: ["+listOf("a", 5)+"]", "{{a}}"), "path: base", "path: chart", 1)
	chart := map[string]string{"chart/templates/a.yaml": `{{ repeat 8000000000 "x" | len }}`}
	sets := map[string]string{"set.yaml": set}
	sets["then-set.yaml"] = strings.NewReplacer("shop", "other", "{{a}}", "o{{a}}").Replace(set)
	wantOnly(t, loadPath(t, sets, chart), "set.yaml:", "look for a loop")
}

func TestChartThatRendersReleasesOfItselfEnds(t *testing.T) {
	app := application("source: {" + url + ", path: chart}")
	chart := map[string]string{
		"chart/templates/a.yaml": strings.Replace(app, "name: shop", "name: {{ .Release.Name }}a", 1),
		"chart/templates/b.yaml": strings.Replace(app, "name: shop", "name: {{ .Release.Name }}b", 1),
	}
	wantOnly(t, loadPath(t, map[string]string{"app.yaml": app}, chart), "chart/templates/", "releases of itself")
}
