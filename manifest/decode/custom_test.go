package decode_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/loadtest"
)

func TestWebhooksAndDefinitionsWithoutEffectAreNoted(t *testing.T) {
	files := loadtest.ReadArchive(t, "../load/testdata/corpus/400-custom-resources.txtar").Files
	set, _, err := new(load.Loader).Load(t.Context(), load.Files(files, ""))
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, note := range set.Notes {
		got = append(got, fmt.Sprintf("%s:%d: %s", note.Path, note.Line, note.Message))
	}
	const stored = "is only stored: Mainstay does not act on objects of %s, " +
		"and no operator can, since the API rejects writes; commit what an operator would create"
	want := []string{
		"a.yaml:1: " + fmt.Sprintf(stored, "example.com"),
		"knative.yaml:11: " + fmt.Sprintf(stored, "serving.knative.dev"),
		"gateway.yaml:1: has no effect: " +
			"Mainstay has its own kinds for the group gateway.networking.k8s.io, so you can remove it",
		"hooks.yaml:1: has no effect: validating webhooks are never called",
		"hooks.yaml:8: has no effect: mutating webhooks are never called",
		"knative.yaml:1: conversion webhooks are never called, so only the storage version is served",
		"knative.yaml:11: is deprecated by CustomResourceDefinition services.serving.knative.dev (knative.yaml:1)",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("notes (-want +got):\n%s", diff)
	}
}

func TestCachedCustomObjectFollowsDefinition(t *testing.T) {
	var l load.Loader
	for _, step := range []struct{ schema, want string }{
		{"{type: object, properties: {size: {type: integer, default: 1}}}", `"fields":{"spec":{"size":1}}`},
		{"{type: object, properties: {size: {type: integer, default: 2}}}", `"fields":{"spec":{"size":2}}`},
		{"{type: object, required: [size]}", "a.yaml:4:1: Widget default/a: spec.size: is required"},
		{"{type: object}", `"fields":{"spec":{}}`},
	} {
		files := map[string][]byte{"a.yaml": []byte(loadtest.WidgetWith("{}")),
			"crd.yaml": []byte(loadtest.WidgetsWith(step.schema))}
		set, problems, err := l.Load(t.Context(), load.Files(files, ""))
		got := fmt.Sprint(problems, err)
		for _, o := range set.Objects {
			_, _, declared := o.Stored()
			got += string(declared)
		}
		if !strings.Contains(got, step.want) {
			t.Errorf("with %s: %s, want %s", step.schema, got, step.want)
		}
	}
	if got := l.Stats().Reused; got != 3 {
		t.Errorf("the object's file was reused %d times, want 3", got)
	}
}

func TestPartialTreeMayLackDefinition(t *testing.T) {
	l := load.Loader{Part: true}
	set, problems, err := l.Load(t.Context(),
		load.Files(map[string][]byte{"a.yaml": []byte(loadtest.WidgetWith("{}"))}, ""))
	if err != nil || len(problems) > 0 || !strings.Contains(fmt.Sprint(set.Notes), "is not checked") {
		t.Errorf("error %v, problems %v, notes %v", err, problems, set.Notes)
	}
}

func TestExpensiveSchemasAreRejected(t *testing.T) {
	list := func(n int, item string) string { return "[" + strings.Repeat(item+", ", n) + "]" }
	for name, tc := range map[string]struct{ schema, spec string }{
		"large defaults": {
			"{type: array, items: {type: object, properties: {a: {type: string, default: " +
				strings.Repeat("x", 50_000) + "}}}}",
			list(100, "{}"),
		},
		"defaults in defaults": {
			strings.Repeat("{type: array, default: "+list(9, "{}")+", items: {type: object, properties: {a: ", 8) +
				"{type: string, default: " + strings.Repeat("x", 10_000) + "}" + strings.Repeat("}}}", 8),
			"[]",
		},
		"a large pattern": {`{type: string, pattern: "(a?){1000}b"}`, strings.Repeat("a", 50_000)},
	} {
		files := map[string]string{"crd.yaml": loadtest.WidgetsWith(tc.schema), "a.yaml": loadtest.WidgetWith(tc.spec)}
		_, problems := loadtest.Load(t, files)
		if len(problems) != 1 || !strings.Contains(problems[0], "is too expensive to validate") {
			t.Errorf("%s: problems %q", name, problems)
		}
	}
}
