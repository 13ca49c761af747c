package load

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/netguard"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/celrules"
	"github.com/mainstay-cluster/mainstay/manifest/child"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
	"github.com/mainstay-cluster/mainstay/manifest/policy"
)

// MinimumFlags are the flags from which a server gets its minimum policy.
type MinimumFlags struct {
	PodSecurity string   // baseline, restricted or ""
	Exempt      []string // the namespaces to which PodSecurity does not apply
	Policies    string   // a directory of admission policies, or ""

	AllowedHosts, SecretStoreHosts []string // see policy.Minimum.LimitHosts
}

// IsSet reports whether there is a minimum. Then commits are not trusted with the servers' network.
func (f MinimumFlags) IsSet() bool { return f.PodSecurity != "" || f.Policies != "" }

// Read returns the minimum policy, and notes about its files. If files are invalid, the error lists their problems with
// file and line.
func (f MinimumFlags) Read(ctx context.Context) (m *policy.Minimum, notes []object.Problem, err error) {
	if len(f.AllowedHosts) > 0 && !f.IsSet() {
		return nil, nil, errors.New("--allowed-hosts requires --pod-security or --policies")
	}
	m, err = policy.NewMinimum(f.PodSecurity, f.Exempt)
	if err == nil && f.IsSet() {
		err = m.LimitHosts(f.AllowedHosts, f.SecretStoreHosts)
	}
	if err != nil || f.Policies == "" {
		return m, nil, err
	}
	tree, err := Dir(f.Policies, f.Policies)
	if err != nil {
		return nil, nil, fmt.Errorf("--policies: %w", err)
	}
	loader := Loader{Part: true}
	set, problems, err := loader.Load(ctx, withoutGitDir{tree})
	if err != nil {
		return nil, nil, fmt.Errorf("--policies: %w", err)
	}
	if len(problems) == 0 {
		objects := make([]decode.Located, len(set.Objects))
		for i, o := range set.Objects {
			objects[i] = o.AsLocated()
		}
		problems, _ = policyProblems(m.SetObjects(objects))
	}
	if slices.ContainsFunc(problems, func(p object.Problem) bool { return p.Code == object.CodeNoObjects }) {
		return nil, nil, fmt.Errorf("--policies: %s has no manifests (.yaml, .yml or .json)", f.Policies)
	}
	if len(problems) > 0 {
		var lines []string
		for _, p := range problems {
			lines = append(lines, p.Text())
		}
		return nil, nil, fmt.Errorf("--policies has problems:\n%s", strings.Join(lines, "\n"))
	}
	return m, set.Notes, nil
}

// withoutGitDir is a directory that may be a Git checkout.
type withoutGitDir struct{ Tree }

// List implements Tree.
func (t withoutGitDir) List(ctx context.Context, dir Entry) ([]Entry, error) {
	entries, err := t.Tree.List(ctx, dir)
	return slices.DeleteFunc(entries, func(e Entry) bool { return e.Path == ".git" }), err
}

// Policies returns the Checker that the Loader applies to trees.
func (l *Loader) Policies() policy.Checker {
	return policy.Checker{
		Minimum:  l.Minimum,
		Recorded: l.Recorded,
		Cache:    &l.policyResults,
		Program:  cmp.Or(l.Program, child.Self),
		CPUTime:  cmp.Or(l.ruleTime, celrules.MaxTime),
	}
}

// Network returns the rule for the addresses of remote inputs. l may be nil.
func (l *Loader) Network() netguard.Rule {
	if l == nil {
		return netguard.Rule{}
	}
	return l.Minimum.Network()
}
