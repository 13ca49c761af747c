package check_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/mainstay-cluster/mainstay/manifest/load"
)

func TestRoleNotesNameMisspelledVerbsAndResources(t *testing.T) {
	const role = `apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: team}
rules:
- {apiGroups: [""], resources: [pods, pod/logs], verbs: [get, lsit]}
- {apiGroups: [example.com], resources: [pod, "*"], verbs: ["*", use, paint]}
`
	set, problems, err := new(load.Loader).Load(t.Context(), load.Files(map[string][]byte{"a.yaml": []byte(role)}, ""))
	if err != nil || len(problems) > 0 {
		t.Fatal(problems, err)
	}
	var got []string
	for _, note := range set.Notes {
		advice := strings.TrimPrefix(note.Message, "grants nothing: ")
		got = append(got, fmt.Sprintf("%d %s %s", note.Line, note.Field, advice))
	}
	want := []string{"5 rules[0].verbs[1] did you mean list?", "5 rules[0].resources[1] did you mean pods/log?"}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}
