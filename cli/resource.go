package cli

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// target selects objects of one kind by name. If names is empty, it selects all objects of the kind.
type target struct {
	kind  object.Kind
	names []string
}

// newTarget returns a target. Where Compose projects have objects of the kind, it accepts Compose's names.
func newTarget(kind object.Kind, names ...string) target {
	t := target{kind, slices.Clone(names)}
	if kind.Workload != nil || slices.Contains([]string{"Namespace", "PersistentVolumeClaim", "Backup"}, kind.Kind) {
		for i, name := range names {
			t.names[i] = composeview.NameOf(name)
		}
	}
	return t
}

// parseTargets parses the arguments of get and describe: "pods", "pods,svc", "all", "pod web db" or
// "pod/web deploy/web".
func parseTargets(args []string, custom ...object.Kind) ([]target, error) {
	if len(args) == 0 {
		return nil, fmt.Errorf("specify a kind: %s", kindList())
	}
	if strings.Contains(args[0], "/") {
		return parseKindNames(args, custom)
	}
	var targets []target
	for word := range strings.SplitSeq(args[0], ",") {
		kinds, err := kindsNamed(word, custom)
		if err != nil {
			return nil, err
		}
		for _, k := range kinds {
			targets = append(targets, newTarget(k, args[1:]...))
		}
	}
	if i := slices.IndexFunc(args[1:], func(s string) bool { return strings.Contains(s, "/") }); i >= 0 {
		return nil, fmt.Errorf("%q: specify the kind either first (`pod web`) or with each name (`pod/web`)", args[1+i])
	}
	return targets, nil
}

func parseKindNames(args []string, custom []object.Kind) ([]target, error) {
	var targets []target
	for _, arg := range args {
		t, err := parseKindName(arg, custom...)
		if err != nil {
			return nil, err
		}
		targets = append(targets, t)
	}
	return targets, nil
}

// parseKindName parses KIND/NAME.
func parseKindName(arg string, custom ...object.Kind) (target, error) {
	word, name, ok := strings.Cut(arg, "/")
	if !ok || name == "" || strings.Contains(name, "/") {
		return target{}, fmt.Errorf("%q must be KIND/NAME, such as deployment/web", arg)
	}
	k, err := kindNamed(word, custom)
	return newTarget(k, name), err
}

// kindsNamed returns the kinds of a category such as "all", or the one kind that word names.
func kindsNamed(word string, custom []object.Kind) ([]object.Kind, error) {
	var kinds []object.Kind
	for _, k := range slices.Concat(object.Kinds(), custom) {
		otherVersion := func(found object.Kind) bool { return found.GroupKind() == k.GroupKind() }
		if slices.Contains(k.Categories, strings.ToLower(word)) && !slices.ContainsFunc(kinds, otherVersion) {
			kinds = append(kinds, k)
		}
	}
	if len(kinds) > 0 {
		slices.SortFunc(kinds, object.ByResource) // as kubectl does: Pods first
		return kinds, nil
	}
	k, err := kindNamed(word, custom)
	return []object.Kind{k}, err
}

func kindNamed(word string, custom []object.Kind) (object.Kind, error) {
	builtIn := object.Kinds()
	if !strings.Contains(word, ".") {
		builtIn = slices.DeleteFunc(builtIn, yieldsToCustom)
	}
	k, ok := object.FindKind(slices.Concat(builtIn, custom), word)
	if !ok {
		if similar := similarKinds(strings.ToLower(word)); len(similar) > 0 {
			const text = "unknown kind %q; did you mean %s?"
			return k, unknownKindError{fmt.Errorf(text, word, strings.Join(similar, " or "))}
		}
		return k, unknownKindError{fmt.Errorf("unknown kind %q. Available kinds: %s", word, kindList())}
	}
	return k, nil
}

// similarKinds returns the kinds that are spelled like word. It suggests nothing for short words, because they resemble
// too many kinds. It also suggests nothing for "jobs" and "cronjobs".
func similarKinds(word string) []string {
	const minLength = 4
	if len(word) < minLength {
		return nil
	}
	var names []string
	for _, k := range object.Kinds() {
		names = append(names, k.Resource)
	}
	return similarNames(word, names)
}

// kindList names every kind with its short names.
func kindList() string {
	var names []string
	for _, k := range object.Kinds() {
		name := k.Resource
		if len(k.ShortNames) > 0 {
			name += " (" + strings.Join(k.ShortNames, ", ") + ")"
		}
		names = append(names, name)
	}
	return strings.Join(names, ", ")
}

// typedName returns an object's name as in `-o name` and in tables of several kinds: deployment.apps/web.
func typedName(k object.Kind, name string) string {
	if k.Group == "" {
		return k.Singular() + "/" + name
	}
	return k.Singular() + "." + k.Group + "/" + name
}

// completeKinds offers the kinds for the first argument.
func completeKinds(_ *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
	if len(args) > 0 {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	var names []string
	for _, k := range object.Kinds() {
		names = append(names, k.Resource)
	}
	return names, cobra.ShellCompDirectiveNoFileComp
}
