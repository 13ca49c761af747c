package command

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// foreignCommand maps commands of kubectl and other GitOps tools, which users type out of habit, to their Mainstay
// equivalent.
type foreignCommand struct {
	commands string // comma-separated commands; a command may include a subcommand
	Hint     string // what to do instead; KIND and NAME are replaced with the user's arguments
}

// editManifest is also the advice for `set` with any field but the image.
var editManifest = foreignCommand{
	"edit, patch, label, annotate, scale, autoscale",
	"edit the manifest and push; `mainstay describe KIND NAME` shows its file and line",
}

// ForeignCommands are tried in order. Mainstay's own commands never get here.
var ForeignCommands = []foreignCommand{
	{"create secret", "`mainstay secret create` writes an encrypted manifest to commit and push"},
	{"create job", "commit the manifest and push; `mainstay run` starts a run of a CronJob"},
	{
		"apply, create, replace, expose",
		"commit the manifest and push; preview the change with `mainstay plan`",
	},
	{"deploy, build", "commit and push; `mainstay plan` previews the change, and `mainstay wait` waits for it"},
	editManifest,
	{
		"delete, remove, rm",
		"remove the manifest from the repository and push; `mainstay describe KIND NAME` shows its file and line",
	},
	{"rollback, undo, rollout undo", "`mainstay revert` returns to the last good commit; then commit and push"},
	{
		"restore, recover",
		"`mainstay backup restore VOLUME` shows what would be restored, and prints the commit that does it. " +
			"On a new machine, `mainstay up` restores the whole cluster from the repository, the key and the backups",
	},
	{"rollout restart", "`mainstay restart KIND NAME` edits the manifest; then commit and push"},
	{"rollout history", "`mainstay history` lists the deployed commits"},
	{"rollout", "`mainstay status` shows the progress of a rollout, and `mainstay wait` waits for it"},
	{"pull", "`mainstay update` records the newest images in your files; then commit and push"},
	{
		"sync, refresh, reconcile",
		"the cluster syncs its branch automatically; `mainstay status` shows the progress, " +
			"and `mainstay wait` waits for a commit",
	},
	{"cordon", "`mainstay node cordon NAME` edits the node's manifest; then commit and push"},
	{"shell, ssh", "`mainstay exec -it NAME -- sh` opens a shell in a container"},
	{"attach, debug, cp", "use kubectl with the same kubeconfig; `mainstay exec NAME -- COMMAND` runs a command"},
	{"proxy", "`mainstay port-forward NAME 8080:PORT` forwards localhost:8080 to a Pod"},
	{
		"why, trace, tree",
		"`mainstay describe KIND NAME` shows an object's commit, author, file, line and owner",
	},
	{"validate, check, verify, test", "`mainstay lint` validates manifests"},
	{"ls, list", "`mainstay ps` lists the services"},
	{"stats", "`mainstay top` shows what each service uses"},
	{"volume, volumes", "`mainstay get volumes` lists the volumes"},
	{"inspect", "`mainstay describe NAME` shows a service's settings and containers"},
	{
		"stop, kill, pause",
		"to stop a service, give it `scale: 0` in its Compose file, or `replicas: 0` in its manifest; then commit " +
			"and push. Its data stays",
	},
	{"down", "to remove a project, remove it from the repository; then commit and push. Its volumes stay"},
	{"ui, dashboard, web", "`mainstay open` opens the web UI"},
	{"start", "to start a stopped service, remove its `scale: 0`; `mainstay up --repo PATH` runs a cluster"},
	{"install, bootstrap", "`mainstay up --repo PATH` runs a cluster on this host"},
	{
		"uninstall, destroy",
		"containers keep running when `mainstay up` exits; `mainstay cleanup` removes everything that it created",
	},
	{
		"join",
		"`mainstay agent --server HOST:PORT --token TOKEN` joins a host as a node; " +
			"`mainstay token create --role agent` creates the token",
	},
	{
		"login, auth",
		"get a kubeconfig from an administrator (`mainstay user create` on a server), " +
			"or configure an OIDC credential plugin in yours; then pass it with --kubeconfig",
	},
	{"config, context, use-context", "select a cluster with --kubeconfig or $MAINSTAY_KUBECONFIG"},
	{"explain, api-resources", "`mainstay get` lists the kinds; `kubectl explain KIND` documents their fields"},
}

// taintHint has a complete manifest, because most repositories declare no node yet.
const taintHint = "`mainstay taint` is not a command: nodes are configured through Git. Add this manifest, " +
	"or merge it into the node's existing one, and push:\n\n" +
	"---\napiVersion: v1\nkind: Node\nmetadata:\n  name: %s\nspec:\n  taints:\n  - key: KEY\n    effect: NoSchedule\n"

// kubectlBoolFlags are kubectl's common flags that take no value.
var kubectlBoolFlags = []string{"-A", "--all-namespaces", "-i", "-t", "-it", "-ti", "--force", "--ignore-daemonsets"}

// objectName matches NAME and KIND/NAME.
var objectName = regexp.MustCompile(`^([A-Za-z.]+/)?[a-z0-9][a-z0-9.-]*$`)

// LeadingWords returns the commands, kinds and names at the beginning of args. It skips flags and their values, and
// stops at any other argument, because that argument may be a secret.
func LeadingWords(args []string) (words []string) {
	takesValue := false
	for _, arg := range args {
		_, isKind := object.ByName(arg)
		switch {
		case arg != "--" && strings.HasPrefix(arg, "-"):
			takesValue = !strings.Contains(arg, "=") && !slices.Contains(kubectlBoolFlags, arg)
		case takesValue && arg != "--":
			takesValue = false
		case isKind || objectName.MatchString(arg):
			words = append(words, arg)
		default:
			return words
		}
	}
	return words
}

// foreignCommandHint returns the Mainstay alternative to args, a command line for another tool. It returns "" if the
// command is unknown.
func foreignCommandHint(args []string) string {
	words := LeadingWords(args)
	if len(words) == 0 {
		return ""
	}
	rest := words[1:]
	if words[0] == "taint" {
		return fmt.Sprintf(taintHint, firstName(rest, "NODE"))
	}
	isVerb := words[0] == "deploy" && len(rest) < 2 // and not short for deployment
	if _, isKind := object.ByName(words[0]); isKind && !isVerb {
		return kindCommandHint(words[0], rest)
	}
	for _, entry := range ForeignCommands {
		if command, ok := entry.Matches(words); ok {
			return fmt.Sprintf("unknown command %q: %s", command, entry.hintFor(words[1+strings.Count(command, " "):]))
		}
	}
	return ""
}

// kindCommandHint returns the advice for a command line that begins with a kind, such as `deployment create`.
func kindCommandHint(kind string, rest []string) string {
	for _, entry := range ForeignCommands {
		if command, ok := entry.Matches(rest); ok {
			return fmt.Sprintf("unknown command %q: %s", kind+" "+command, entry.hintFor([]string{kind}))
		}
	}
	if len(rest) > 0 && slices.Contains([]string{"cordon", "drain", "uncordon", "abandon"}, rest[0]) {
		node := firstName(rest[1:], "NODE")
		return fmt.Sprintf("unknown command %q; did you mean `mainstay node %s %s`?", kind, rest[0], node)
	}
	if len(rest) > 0 && (rest[0] == "restart" || rest[0] == "run") {
		return fmt.Sprintf("unknown command %q; did you mean `mainstay %s %s/%s`?",
			kind, rest[0], kind, firstName(rest[1:], "NAME"))
	}
	return fmt.Sprintf("unknown command %q; did you mean `mainstay get %s`?", kind, kind)
}

// Matches reports whether words begin with one of c's commands, and returns that command.
func (c foreignCommand) Matches(words []string) (command string, ok bool) {
	for known := range strings.SplitSeq(c.commands, ", ") {
		length := 1 + strings.Count(known, " ")
		if strings.Join(words[:min(length, len(words))], " ") == known {
			return known, true
		}
	}
	return "", false
}

// hintFor returns the advice with the kind and name that the user typed after the command.
func (c foreignCommand) hintFor(rest []string) string {
	if !strings.Contains(c.Hint, "KIND NAME") {
		return strings.ReplaceAll(c.Hint, "NAME", firstName(rest, "NAME"))
	}
	for i, word := range rest {
		kind, _, hasName := strings.Cut(word, "/")
		if _, isKind := object.ByName(kind); !isKind {
			continue
		}
		if !hasName {
			word += " " + append(rest[i+1:len(rest):len(rest)], "NAME")[0]
		}
		return strings.ReplaceAll(c.Hint, "KIND NAME", word)
	}
	return c.Hint
}

// firstName returns the name that words begin with, without its kind, or fallback if there is none.
func firstName(words []string, fallback string) string {
	for _, word := range words {
		if _, isKind := object.ByName(word); !isKind {
			return word[strings.LastIndexByte(word, '/')+1:]
		}
	}
	return fallback
}

// EditManifestHint says how to change the object that args name.
func EditManifestHint(args []string) string { return editManifest.hintFor(LeadingWords(args)) }
