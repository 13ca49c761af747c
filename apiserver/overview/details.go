package overview

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/plan/effect"
	"github.com/mainstay-cluster/mainstay/state"
)

// maxDeclarations keeps the response small for a commit that declares a whole cluster.
const maxDeclarations = 500

// Details is what the cluster has recorded about one commit's changes.
type Details struct {
	Problems []object.Problem `json:"problems,omitempty"`
	Partial  bool             `json:"partial,omitempty"` // the user may not read everything

	Plan    *Section `json:"plan,omitempty"`    // nil if there is no record
	Effect  *Section `json:"effect,omitempty"`  // nil if the effect has not been simulated yet
	Held    bool     `json:"held,omitempty"`    // Plan and Effect are not applied yet
	Earlier bool     `json:"earlier,omitempty"` // the commit was activated again after the plan was recorded
	// Declared is set if there is no plan. It lists the objects that were last changed by this commit.
	Declared *Section `json:"declared,omitempty"`
}

// Section is the entries of a record that the user may see.
type Section struct {
	Entries []effect.Entry `json:"entries,omitempty"`
	Omitted int            `json:"leftOut,omitempty"`

	folded []effect.Entry // the objects of Compose projects, which Entries has as services and volumes
}

func (s *Section) isEmpty() bool { return s == nil || len(s.Entries)+s.Omitted == 0 }

// PlanCache holds the last plan that was decoded for a user, because a waiting request reads the same plan repeatedly.
// It is valid as long as the user's permissions do not change.
type PlanCache struct {
	last         *object.RevisionPlan
	plan, effect *Section // decoded from last
}

// record is a commit's plan with its Revision, whether or not the user may see them. Plan is nil if no plan was
// recorded.
type record struct {
	Revision *object.Revision
	Plan     *object.RevisionPlan
}

// isNamedBy reports whether a text is the name of a revision, or begins its hash. Only the name tells two submodules
// with the same commit apart.
func isNamedBy(r *object.Revision, text string) bool {
	return r.Name == text || strings.HasPrefix(r.Spec.Commit, text)
}

// recordOf returns the record of the commit whose hash starts with prefix.
func recordOf(view *state.Snapshot, prefix string) record {
	for revision := range state.List[*object.Revision](view, "") {
		if isNamedBy(revision, prefix) && revision.Status.Phase != object.RevisionRejected {
			recorded, _ := state.Get[*object.RevisionPlan](view, state.KeyOf(revision))
			return record{Revision: revision, Plan: recorded}
		}
	}
	return record{}
}

// detailsOf returns the details of the commit whose hash starts with prefix.
func detailsOf(o *Objects, plans *PlanCache, prefix string) (Details, error) {
	record := recordOf(o.View, prefix)
	if err := decodePlan(o, plans, record.Plan); err != nil {
		return Details{}, err
	}
	d := Details{Partial: !o.Allows("list", "*", "*", ""), Plan: plans.plan, Effect: plans.effect}
	seesRevision := false
	for revision := range list[*object.Revision](o, "") {
		if isNamedBy(revision, prefix) {
			seesRevision, d.Problems = true, revision.Status.Problems
			d.Earlier = record.Plan != nil && record.Plan.Spec.Sequence != revision.Spec.Sequence
		}
	}
	if d.Partial && d.Effect.isEmpty() {
		d.Effect = nil // whether it was simulated depends on the other objects
	}
	if !seesRevision && d.Plan.isEmpty() && d.Effect == nil {
		d.Plan = nil // as if there were no such commit
	}
	if d.Plan == nil {
		d.Declared = declaredBy(o, prefix)
	} else {
		d.Held = record.Revision.Status.Phase == object.RevisionHeld
	}
	return d, nil
}

// decodePlan decodes a plan. To see an object's entry, the user must be allowed to list both Sources and the object's
// resource.
func decodePlan(o *Objects, c *PlanCache, recorded *object.RevisionPlan) (err error) {
	if recorded == c.last {
		return nil
	}
	c.last, c.plan, c.effect = recorded, nil, nil
	if recorded == nil {
		return nil
	}
	if c.plan, err = sectionOf(o, recorded.Spec.Objects, object.KindFor[*object.Source]()); err != nil {
		return fmt.Errorf("read the recorded plan: %w", err)
	}
	if c.effect, err = sectionOf(o, recorded.Status.Effect, object.KindFor[*corev1.Pod]()); err != nil {
		return fmt.Errorf("read the recorded effect: %w", err)
	}
	return nil
}

// sectionOf returns the parts of a record that the user may see: the user must be allowed to list both the part's
// resource and extraKind.
func sectionOf(o *Objects, record []byte, extraKind object.Kind) (*Section, error) {
	if len(record) == 0 {
		return nil, nil
	}
	var parts []effect.Section
	if err := json.Unmarshal(record, &parts); err != nil {
		return nil, err
	}
	s := &Section{}
	for _, p := range parts {
		if o.Allows("list", p.Group, p.Resource, p.Namespace) && o.mayList(extraKind, p.Namespace) {
			s.Entries = append(s.Entries, p.Entries...)
			s.Omitted += p.Omitted
		}
	}
	s.foldCompose()
	return s, nil
}

func declaredBy(o *Objects, prefix string) *Section {
	s := &Section{}
	for source := range list[*object.Source](o, "") {
		if !strings.HasPrefix(source.Spec.Commit, prefix) {
			continue
		}
		if len(s.Entries) == maxDeclarations {
			s.Omitted++
			continue
		}
		c := &plan.ObjectChange{
			APIVersion: source.Spec.APIVersion,
			Kind:       source.Spec.Kind,
			Namespace:  source.Namespace,
			Name:       source.Spec.Name,
		}
		c.Path, c.Line = source.ChangedAt()
		s.Entries = append(s.Entries, effect.Entry{Object: c})
	}
	return s
}

// Secrets returns the Secrets that the details name, without their content.
func (d *Details) Secrets() (secrets []object.Object) {
	s := cmp.Or(d.Plan, d.Declared)
	for _, e := range slices.Concat(s.Entries, s.folded) {
		if c := e.Object; c != nil && c.APIVersion == "v1" && c.Kind == "Secret" {
			meta := metav1.ObjectMeta{Namespace: c.Namespace, Name: c.Name}
			secrets = append(secrets, &corev1.Secret{ObjectMeta: meta})
		}
	}
	return secrets
}
