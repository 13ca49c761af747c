// Package lookup finds what an argument names: a kind, an object, a Pod, or a Compose service. Start at Find.
package lookup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mainstay-cluster/mainstay/cli/client"
	"github.com/mainstay-cluster/mainstay/cli/command"
	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// Target selects objects of one kind by name. If names is empty, it selects all objects of the kind.
type Target struct {
	Kind  object.Kind
	Names []string
}

// newTarget returns a target. Where Compose projects have objects of the kind, it accepts Compose's names.
func newTarget(kind object.Kind, names ...string) Target {
	t := Target{kind, slices.Clone(names)}
	if kind.Workload != nil || slices.Contains([]string{"Namespace", "PersistentVolumeClaim", "Backup"}, kind.Kind) {
		for i, name := range names {
			t.Names[i] = composeview.NameOf(name)
		}
	}
	return t
}

// Ref returns an object of the target's kind. The namespace counts only if the kind has namespaces.
func (t Target) Ref(namespace, name string) Ref {
	if !t.Kind.Namespaced {
		namespace = ""
	}
	return Ref{Kind: t.Kind, Namespace: namespace, Name: name}
}

// ParseTargets parses the arguments of get and describe: "pods", "pods,svc", "all", "pod web db" or
// "pod/web deploy/web".
func ParseTargets(args []string, custom ...object.Kind) (targets []Target, _ error) {
	if len(args) == 0 {
		return nil, fmt.Errorf("specify a kind: %s", kindList())
	}
	if strings.Contains(args[0], "/") {
		for _, arg := range args {
			t, err := ParseKindName(arg, custom...)
			if err != nil {
				return nil, err
			}
			targets = append(targets, t)
		}
		return targets, nil
	}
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

// ParseKindName parses KIND/NAME.
func ParseKindName(arg string, custom ...object.Kind) (Target, error) {
	word, name, ok := strings.Cut(arg, "/")
	if !ok || name == "" || strings.Contains(name, "/") {
		return Target{}, fmt.Errorf("%q must be KIND/NAME, such as deployment/web", arg)
	}
	k, err := KindNamed(word, custom)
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
	k, err := KindNamed(word, custom)
	return []object.Kind{k}, err
}

func KindNamed(word string, custom []object.Kind) (object.Kind, error) {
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
	return command.SimilarNames(word, resourceNames())
}

func resourceNames() (names []string) {
	for _, k := range object.Kinds() {
		names = append(names, k.Resource)
	}
	return names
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

// TypedName returns an object's name as in `-o name` and in tables of several kinds: deployment.apps/web.
func TypedName(k object.Kind, name string) string {
	if k.Group == "" {
		return k.Singular() + "/" + name
	}
	return k.Singular() + "." + k.Group + "/" + name
}

// CompleteKinds offers the kinds for the first argument.
func CompleteKinds(_ *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
	if len(args) > 0 {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	return resourceNames(), cobra.ShellCompDirectiveNoFileComp
}

// ErrSelector replaces the selector parser's error, because that error echoes the user's input.
var ErrSelector = errors.New("--selector must be a label selector, such as app=web,tier!=cache or 'env in (dev, test)'")

// Ref identifies one object.
type Ref struct {
	Kind      object.Kind
	Namespace string
	Name      string
}

// Text returns the object's name for messages.
func (r Ref) Text() string {
	name := r.Kind.Singular() + "/" + r.Name
	if r.Namespace == "" {
		return name
	}
	return name + " in namespace " + r.Namespace
}

// ExpandRevisions lets users name a Revision by its commit, in full or abbreviated: a name that matches the commit of
// exactly one revision is replaced with that revision's name. Other names are left unchanged.
func ExpandRevisions(ctx context.Context, c *client.Client, targets []Target) error {
	for _, t := range targets {
		if t.Kind.GroupKind() != object.KindFor[*object.Revision]().GroupKind() || len(t.Names) == 0 {
			continue
		}
		revisions, _, err := client.List[*object.Revision](ctx, c, "", nil)
		if err != nil {
			return err
		}
		for i, name := range t.Names {
			if found := RevisionsOfCommit(slices.Values(revisions), name); IsHash(name) && len(found) == 1 {
				t.Names[i] = found[0].Name
			}
		}
	}
	return nil
}

// RevisionsOfCommit returns the revisions whose commit begins with a hash, sorted by name.
func RevisionsOfCommit(revisions iter.Seq[*object.Revision], hash string) []*object.Revision {
	all := slices.SortedFunc(revisions, func(a, b *object.Revision) int { return cmp.Compare(a.Name, b.Name) })
	return slices.DeleteFunc(all, func(r *object.Revision) bool {
		return !strings.HasPrefix(r.Spec.Commit, strings.ToLower(hash))
	})
}

// IsHash reports whether text is a full or abbreviated commit hash.
func IsHash(text string) bool {
	return len(text) >= 4 && len(text) <= 64 && strings.Trim(text, "0123456789abcdefABCDEF") == ""
}
