package dryrun

import (
	"context"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/gitsync"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/plan"
)

// mustWithhold reports whether a Source holds a decrypted value that the loader's checks could confirm or quote. They
// do not compare the data of Secrets and ConfigMaps with other objects.
func mustWithhold(kind object.Kind, source *object.Source) bool {
	hasData := kind.Kind == "Secret" || kind.Kind == "ConfigMap"
	return slices.ContainsFunc(plan.EncryptedFields(source), func(f object.EncryptedField) bool {
		return !hasData || f.Path[0] != "data" && f.Path[0] != "binaryData"
	})
}

// loadWhole returns the declarations of a tree together with the withheld ones, to which the tree may refer.
func loadWhole(
	ctx context.Context, loader *load.Loader, tree load.Tree, options load.Options, withheld []*object.Source,
) ([]plan.Desired, []object.Problem, error) {
	loader.Part = false
	set, problems, err := loader.LoadWith(ctx, tree, options)
	if len(problems) > 0 {
		problems = slices.DeleteFunc(problems, func(p object.Problem) bool { return mayReferTo(p, withheld) })
		if len(problems) == 0 {
			loader.Part = true
			set, problems, err = loader.LoadWith(ctx, tree, options)
		}
	}
	if err != nil || len(problems) > 0 {
		return nil, problems, err
	}
	recorded, problems := plan.RecordedDeclarations(withheld, gitsync.PlanRules)
	return append(gitsync.Desired(set), recorded...), problems, nil
}

// mayReferTo reports whether a problem is about a reference to an object that has the name of one of the Sources.
func mayReferTo(p object.Problem, sources []*object.Source) bool {
	if p.Code != object.CodeUndeclaredReference {
		return false
	}
	words := strings.FieldsFunc(p.Message, func(r rune) bool { return strings.ContainsRune(` /"`, r) })
	return slices.ContainsFunc(sources, func(s *object.Source) bool { return slices.Contains(words, s.Spec.Name) })
}
