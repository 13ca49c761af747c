package plan_test

import (
	"encoding/base64"
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"sigs.k8s.io/yaml"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/plan/effect"
	"github.com/mainstay-cluster/mainstay/plan/plantest"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

// In these tests, the text "ENC DIGEST VALUE" is an encrypted value. VALUE is YAML.

// opener returns what a loader makes of an encrypted value.
type opener func(digest string, value any) any

func withKey(_ string, value any) any { return value }

func withoutKey(digest string, value any) any {
	switch value.(type) {
	case bool:
		return false
	case float64:
		return 1
	}
	return "placeholder" + digest
}

func (files tree) load(t *testing.T, open opener) (out []plan.Desired) {
	t.Helper()
	for _, f := range files {
		var manifest any
		if err := yaml.Unmarshal([]byte(f[1]), &manifest); err != nil {
			t.Fatal(err)
		}
		var fields []object.EncryptedField
		manifest = openValues(manifest, nil, open, &fields)
		if m := manifest.(map[string]any); m["kind"] == "Secret" {
			data, _ := m["data"].(map[string]any)
			for key, value := range data {
				data[key] = base64.StdEncoding.EncodeToString([]byte(value.(string)))
			}
		}
		d := plantest.Desired(t, f[0], toJSON(manifest))
		d.Encrypted = fields
		out = append(out, d)
	}
	return out
}

func openValues(v any, path []string, open opener, fields *[]object.EncryptedField) any {
	switch v := v.(type) {
	case map[string]any:
		for _, key := range slices.Sorted(maps.Keys(v)) {
			v[key] = openValues(v[key], append(path, key), open, fields)
		}
	case []any:
		for i := range v {
			v[i] = openValues(v[i], append(path, strconv.Itoa(i)), open, fields)
		}
	case string:
		var value any
		if words := strings.Fields(v); len(words) == 3 && yaml.Unmarshal([]byte(words[2]), &value) == nil {
			*fields = append(*fields, object.EncryptedField{Path: slices.Clone(path), Digest: words[1]})
			return open(words[1], value)
		}
	}
	return v
}

func toJSON(v any) string {
	text, _ := json.Marshal(v)
	return string(text)
}

// currentStore returns an empty store at the current storage format level.
func currentStore(t *testing.T) *state.Store {
	cluster := &object.Cluster{}
	cluster.Name, cluster.Status.Level = "home", object.Level
	return statetest.New(t, cluster)
}

func activateDecrypted(t *testing.T, s *state.Store, files tree) (p plan.Plan) {
	t.Helper()
	statetest.Update(t, s, func(tx *state.Txn) {
		var problems []object.Problem
		if p, problems = plan.Compute(files.load(t, withKey), rules, tx); len(problems) > 0 {
			t.Fatalf("problems: %v", problems)
		}
		plan.Apply(tx, p, commitA, time.Unix(1000, 0))
	})
	return p
}

func planKeyless(t *testing.T, s *state.Store, files tree) effect.Report {
	t.Helper()
	desired := files.load(t, withoutKey)
	plan.MaskEncrypted(desired, rules, s.View())
	p, problems := plan.Compute(desired, rules, s.View())
	return effect.Report{Counts: p.Counts, Objects: plan.Describe(p), Problems: problems}
}

// summary lists a report's changes, such as "Secret: data.password (encrypted); placeholders".
func summary(r effect.Report) (lines []string) {
	for _, c := range r.Objects {
		var parts []string
		for _, f := range c.Fields {
			text := strings.TrimPrefix(f.Path, "spec.template.")
			if f.Encrypted {
				text += " (encrypted)"
			}
			parts = append(parts, text)
		}
		if c.Placeholders {
			parts = append(parts, "placeholders")
		}
		if c.MayBeRejected {
			parts = append(parts, "may be rejected")
		}
		lines = append(lines, c.Kind+": "+strings.Join(parts, "; "))
	}
	for _, p := range r.Problems {
		lines = append(lines, "problem: "+p.Field)
	}
	return lines
}
