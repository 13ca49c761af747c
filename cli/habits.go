package cli

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/mainstay-cluster/mainstay/object"
)

// habit maps commands of kubectl and other GitOps tools, which users type out of habit, to what Mainstay has instead.
type habit struct {
	words   string // commands, separated by commas; with a subcommand where that matters
	instead string // what to do instead; KIND and NAME are replaced with the user's arguments
}

// habits are tried in order. Mainstay's own commands never get here.
var habits = []habit{
	{
		"apply, create, replace, run, expose, deploy",
		"commit the manifest and push; `mainstay plan` shows first what that would change",
	},
	{
		"edit, patch, set, label, annotate, scale, autoscale",
		"edit the manifest and push; `mainstay describe KIND NAME` says in which file and line it is",
	},
	{
		"delete, remove, rm",
		"remove the manifest from the repository and push; `mainstay describe KIND NAME` says in which file and " +
			"line it is",
	},
	{"rollback, revert, undo, rollout undo", "`git revert COMMIT` and push; `mainstay history` lists the commits"},
	{
		"restart, rollout restart",
		"change anything in spec.template of the manifest, such as an annotation with the time, and push: all Pods" +
			" are replaced, a few at a time",
	},
	{"rollout history", "`mainstay history` lists the commits that ran"},
	{"rollout", "`mainstay status` shows how far a commit is, and `mainstay wait` waits until it runs"},
	{
		"sync, refresh, reconcile, pull",
		"the cluster follows its branch by itself; `mainstay status` shows how far it is, and `mainstay wait` " +
			"waits until a commit runs",
	},
	{"shell, ssh", "`mainstay exec -it NAME -- sh` opens a shell in a Pod"},
	{"attach, debug, cp", "use kubectl with the same kubeconfig; `mainstay exec NAME -- COMMAND` runs a command"},
	{"proxy", "`mainstay port-forward NAME 8080:PORT` forwards localhost:8080 to a Pod"},
	{
		"why, trace, tree",
		"`mainstay describe KIND NAME` says which commit, author, file and line it comes from, and what it belongs" +
			" to",
	},
	{"validate, check, verify, test", "`mainstay lint` finds what a cluster would reject"},
	{"ps, ls, list", "`mainstay get pods -A` lists what runs"},
	{"ui, dashboard, web", "`mainstay open` shows the cluster in a browser"},
	{"start, init, install, bootstrap", "`mainstay up --repo PATH` runs a cluster on this machine"},
	{
		"stop, down, uninstall, destroy",
		"ending `mainstay up` stops no container; `mainstay up --cleanup` removes all that it made",
	},
	{
		"join",
		"`mainstay agent --server HOST:PORT --token TOKEN` makes a machine a node; `mainstay token create --role " +
			"agent` makes the token",
	},
	{
		"user, login, auth",
		"the file kubeconfig in the server's data directory lets whoever has a copy read the cluster",
	},
	{"config, context, use-context", "--kubeconfig or $MAINSTAY_KUBECONFIG says which cluster is meant"},
	{"explain, api-resources", "`mainstay get` lists the kinds; kubectl explains their fields: `kubectl explain KIND`"},
}

// nodeHabits maps kubectl's commands that change a node to the spec of a Node manifest that does the same. Most
// repositories have no such manifest yet, so the advice contains a whole one.
var nodeHabits = map[string]string{
	"cordon": "spec:\n  unschedulable: true\n",
	"drain":  "spec:\n  unschedulable: true\n  taints:\n  - key: drain\n    effect: NoExecute\n",
	"taint":  "spec:\n  taints:\n  - key: KEY\n    effect: NoSchedule\n",
}

// withValue are kubectl's flags whose value is a separate argument.
var withValue = []string{
	"-n", "--namespace", "-c", "--container", "-f", "--filename", "-l", "--selector",
	"-o", "--output", "--context", "--kubeconfig",
}

// wordsOf returns args without flags and their values.
func wordsOf(args []string) (words []string) {
	for i, arg := range args {
		isValue := i > 0 && slices.Contains(withValue, args[i-1])
		if !isValue && !strings.HasPrefix(arg, "-") {
			words = append(words, arg)
		}
	}
	return words
}

// byHabit returns what to do instead of args, a command of another tool. It is "" if the command is unknown.
func byHabit(args []string) string {
	words := wordsOf(args)
	if len(words) == 0 {
		return ""
	}
	rest := words[1:]
	if spec, ok := nodeHabits[words[0]]; ok {
		name := named(rest, "NODE")
		return fmt.Sprintf("`mainstay %s` changes nothing: a node is changed through Git, too. "+
			"Add this to the manifests, or to the one of that node, and push\n\n"+
			"---\napiVersion: v1\nkind: Node\nmetadata:\n  name: %s\n%s", words[0], name, spec)
	}
	if words[0] == "uncordon" {
		return "a node is changed through Git, too: remove unschedulable and the taint from its manifest, " +
			"or the manifest, and push"
	}
	if _, isKind := object.ByName(words[0]); isKind {
		return fmt.Sprintf("no command %q; did you mean `mainstay get %s`?", words[0], strings.Join(words, " "))
	}
	for _, h := range habits {
		if said, ok := h.matches(words); ok {
			return fmt.Sprintf("no command %q. Here, %s", said, h.about(rest))
		}
	}
	return ""
}

// matches reports whether words begin with one of the habit's commands, and returns that command.
func (h habit) matches(words []string) (said string, ok bool) {
	for known := range strings.SplitSeq(h.words, ", ") {
		length := 1 + strings.Count(known, " ")
		if strings.Join(words[:min(length, len(words))], " ") == known {
			return known, true
		}
	}
	return "", false
}

// about returns the advice with the kind and name that the user typed after the command.
func (h habit) about(rest []string) string {
	instead := h.instead
	if len(rest) > 1 {
		if _, isKind := object.ByName(rest[0]); isKind {
			instead = strings.ReplaceAll(instead, "KIND", rest[0])
		}
	}
	if len(rest) > 0 && strings.Contains(rest[0], "/") {
		instead = strings.ReplaceAll(instead, "KIND NAME", rest[0])
	}
	return strings.ReplaceAll(instead, "NAME", named(rest, "NAME"))
}

// named returns the first name in words, without its kind, or fallback if there is none.
func named(words []string, fallback string) string {
	for _, word := range words {
		if _, isKind := object.ByName(word); isKind {
			continue
		}
		return word[strings.LastIndexByte(word, '/')+1:]
	}
	return fallback
}

// near returns the names that are spelled like word.
func near(word string, names []string) []string {
	// Cobra suggests only commands, so each name becomes one.
	all := &cobra.Command{SuggestionsMinimumDistance: 2}
	for _, name := range names {
		all.AddCommand(&cobra.Command{Use: name, Run: func(*cobra.Command, []string) {}})
	}
	return all.SuggestionsFor(word)
}

// nearFlag adds a suggestion to err if it is about a flag that cmd does not have.
func nearFlag(cmd *cobra.Command, err error) error {
	var unknown *pflag.NotExistError
	if !errors.As(err, &unknown) {
		return err
	}
	aboutAll := cmd.Flags().Lookup("namespace") == nil || cmd.Name() == "status" // its -n is only a fallback
	if aboutAll && slices.Contains([]string{"A", "n", "all-namespaces", "namespace"}, unknown.GetSpecifiedName()) {
		return advice{fmt.Sprintf("%s: `%s` is about all namespaces anyway", err, cmd.CommandPath()), err}
	}
	if unknown.GetSpecifiedShortnames() != "" {
		return err
	}
	var names []string
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if !f.Hidden {
			names = append(names, f.Name)
		}
	})
	meant := near(unknown.GetSpecifiedName(), names)
	if len(meant) == 0 {
		return err
	}
	return advice{fmt.Sprintf("%s; did you mean --%s?", err, strings.Join(meant, " or --")), err}
}
