package cli

import (
	"slices"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/cli/command"
)

func TestForeignCommandsGetHints(t *testing.T) {
	for typed, want := range map[string]string{
		"apply -f web.yaml":              `unknown command "apply": commit the manifest and push; `,
		"diff web.yaml":                  "To preview local changes, use `mainstay plan`",
		"rollback web":                   "`mainstay revert`",
		"rollout undo deploy/web":        "`mainstay revert`",
		"rollout restart deploy/web":     "`mainstay restart deploy/web`",
		"deploy restart web":             "did you mean `mainstay restart deploy/web`?",
		"run web --image=nginx":          "to run a new Pod or Job, commit the manifest and push",
		"set env deploy/web A=1":         "For other fields, edit the manifest and push",
		"rollout status deploy/web":      "`mainstay wait` waits for it",
		"shell -n shop web-1":            "`mainstay exec -it web-1 -- sh` opens a shell",
		"delete pod web-1":               "remove the manifest from the repository and push",
		"scale deploy/web --replicas=3":  "edit the manifest and push",
		"edit deploy web":                "edit the manifest and push",
		"restore db":                     "`mainstay backup restore VOLUME`",
		"sync":                           "the cluster syncs its branch automatically",
		"pods -A":                        "did you mean `mainstay get pods`?",
		"svc":                            "did you mean `mainstay get svc`?",
		"delete pod web-1 -n shop":       "`mainstay describe pod web-1` shows its file and line",
		"edit deploy/web":                "`mainstay describe deploy/web` shows its file and line",
		"status -A":                      "unknown flag: -A: `mainstay status` always covers all namespaces",
		"help apply":                     "unknown command \"apply\": commit the manifest",
		"cordon n1":                      "`mainstay node cordon n1`",
		"taint n1":                       "\n\n---\napiVersion: v1\nkind: Node\nmetadata:\n  name: n1\nspec:",
		"nodes drain n1":                 "did you mean `mainstay node drain n1`?",
		"login":                          "`mainstay user create` on a server",
		"statsu":                         `unknown command "statsu"; did you mean status?`,
		"get --all-namespace pods":       "unknown flag: --all-namespace; did you mean --all-namespaces?",
		"status --ouput json":            "unknown flag: --ouput; did you mean --output?",
		"get pods --nothing-of-the-kind": "unknown flag: --nothing-of-the-kind\nSee `mainstay get --help`",
	} {
		got := run(t, strings.Fields(typed)...)
		if got.code != 2 || !strings.HasPrefix(got.err, "error: ") || !strings.Contains(got.err, want) {
			t.Errorf("mainstay %s: code %d, stderr %q, want %q", typed, got.code, got.err, want)
		}
	}
}

func TestForeignCommandsDoNotShadowOurs(t *testing.T) {
	for _, cmd := range Commands() {
		for _, h := range command.ForeignCommands {
			if _, ok := h.Matches([]string{cmd.Name()}); ok {
				t.Errorf("%s is also a habit: %s", cmd.Name(), h.Hint)
			}
		}
	}
	if slices.Contains(command.LeadingWords([]string{"exec", "-n", "shop", "web"}), "shop") {
		t.Error("the value of a flag counts as a word")
	}
}
