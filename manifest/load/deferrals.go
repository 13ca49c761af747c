package load

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"sync"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/upgrade"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
	"github.com/mainstay-cluster/mainstay/manifest/policy"
	"github.com/mainstay-cluster/mainstay/manifest/resolve"
	"github.com/mainstay-cluster/mainstay/manifest/source"
)

// Options say what the cluster knows about a tree.
type Options struct {
	// Decrypt gives the objects the real values of encrypted fields. Only activation may set it: the author of a pull
	// request or a plan could otherwise have any ciphertext decrypted.
	Decrypt bool
	// Branch is the one that the cluster follows. A source that names this branch means the tree itself.
	Branch string
	// Deferrals apply to the manifests that have not changed. Set.Deferrals lists those that remain.
	Deferrals []upgrade.Deferral
	// Accepted is set if some version has accepted the tree. Set.Deferrals then has an entry for every manifest.
	Accepted *Accepted
	// Contexts stand for the files of builds, which the tree may then lack. An activation must not set them.
	Contexts Contexts
	// ActiveBuilds are those of the cluster. A mistake in one of them rejects the tree, even if its service names an
	// image that could be pulled instead.
	ActiveBuilds []*object.ImageBuild
	// EnabledService is a Compose service that is loaded although its profile is off, as NAMESPACE/SERVICE.
	EnabledService string
	// Omitted names the followed projects that get a note instead of objects and problems.
	Omitted []string
	// Preview is set if the tree comes from package preview.
	Preview *source.Preview
}

// Accepted describes the version that has accepted a tree.
type Accepted struct {
	Level    int                       // its storage format level; newer rules are deferred
	MayWaive func(object.Problem) bool // chooses the problems of objects that are waived
}

// Lenient returns the options for a tree that some earlier version may have accepted, with fewer checks. Its objects
// must be readable, but may violate policies and the rules of their definitions, and its images may be unbuildable.
func Lenient() Options {
	mayWaive := func(p object.Problem) bool {
		kind, _, _ := strings.Cut(p.Object, " ")
		isBuiltIn := slices.ContainsFunc(object.Kinds(), func(k object.Kind) bool { return k.Kind == kind })
		return policy.IsViolation(p) || kind == "ImageBuild" || !isBuiltIn && p.Code == object.CodeInvalidValue
	}
	return Options{Accepted: &Accepted{Level: object.Level, MayWaive: mayWaive}}
}

// deferrer applies the deferrals of one load. It decides in the first pass, so that plans and activations agree.
type deferrer struct {
	Options
	previous  map[string]upgrade.Deferral  // by object
	current   map[string]*upgrade.Deferral // by each title that problems use for the object
	list      []*upgrade.Deferral
	used      map[usedWaiver]bool
	rules     map[source.ID][]upgrade.Rule // those that are deferred for each object of Flux and Argo CD
	usedRules sync.Map                     // a usedRule for each of conditionalRules that has made a difference
}

// conditionalRules are deferred only for as long as they make a difference to their object.
var conditionalRules = []upgrade.Rule{upgrade.ArgoBranches, upgrade.Builds}

type usedRule struct {
	object string
	upgrade.Rule
}

type usedWaiver struct {
	object string
	upgrade.Waiver
}

func newDeferrer(options Options) *deferrer {
	f := &deferrer{
		Options:  options,
		previous: map[string]upgrade.Deferral{},
		current:  map[string]*upgrade.Deferral{},
		used:     map[usedWaiver]bool{},
		rules:    map[source.ID][]upgrade.Rule{},
	}
	for _, d := range options.Deferrals {
		f.previous[d.Object] = d
	}
	return f
}

func (f *deferrer) isActivated() bool { return f.Accepted != nil }

// deferralOf returns the deferral of an object, or nil. A tree may have several manifests of one name.
func (f *deferrer) deferralOf(manifests ...decode.Located) *upgrade.Deferral {
	first := manifests[0]
	title := first.Titles()[0]
	d, isKnown := f.previous[title]
	switch {
	case f.isActivated():
		rules := append(upgrade.RulesAfter(f.Accepted.Level, first.Object), d.Rules...)
		d = upgrade.Deferral{Object: title, Digest: digestOf(manifests), Rules: rules}
	case !isKnown || d.Digest != digestOf(manifests):
		return nil
	}
	place := first.Place()
	d.Path, d.Line = place.Path, place.Line
	return &d
}

// DeferralOf returns the deferral that applies to a manifest. It is empty if there is none.
func DeferralOf(deferrals []upgrade.Deferral, o Object) upgrade.Deferral {
	d := newDeferrer(Options{Deferrals: deferrals}).deferralOf(decode.Located{Declaration: o.Declaration})
	return *cmp.Or(d, &upgrade.Deferral{})
}

// isUnexpanded reports whether the application of an object is deferred.
func (p *pass) isUnexpanded(id source.ID, manifest decode.Located) bool {
	if p.decryption == nil {
		p.deferrer.rules[id] = cmp.Or(p.deferrer.deferralOf(manifest), &upgrade.Deferral{}).Rules
	}
	return slices.Contains(p.deferrer.rules[id], upgrade.Applications)
}

// ignoresBranch returns source.Scope.IgnoresBranch for an object that isUnexpanded has seen.
func (f *deferrer) ignoresBranch(manifest decode.Located) func() bool {
	if !slices.Contains(f.rules[manifest.SourceID()], upgrade.ArgoBranches) {
		return nil
	}
	return func() bool {
		f.usedRules.Store(usedRule{manifest.Titles()[0], upgrade.ArgoBranches}, true)
		return true
	}
}

// usesRule reports whether a rule is deferred for a manifest that match has seen, and records that it matters.
func (f *deferrer) usesRule(manifest decode.Located, rule upgrade.Rule) bool {
	d := f.current[manifest.Titles()[0]]
	if d == nil || !slices.Contains(d.Rules, rule) {
		return false
	}
	f.usedRules.Store(usedRule{d.Object, rule}, true)
	return true
}

// match finds the deferrals that apply to a tree with placeholders.
func (f *deferrer) match(t manifest.Decoded) {
	if len(f.previous) == 0 && !f.isActivated() {
		return
	}
	byTitle := map[string][]decode.Located{}
	for _, manifest := range resolve.Declarations(t) {
		title := manifest.Titles()[0]
		byTitle[title] = append(byTitle[title], manifest)
	}
	for _, title := range slices.Sorted(maps.Keys(byTitle)) {
		d := f.deferralOf(byTitle[title]...)
		if d == nil {
			continue
		}
		f.list = append(f.list, d)
		for _, alias := range byTitle[title][0].Titles() {
			f.current[alias] = d
		}
	}
	for _, d := range f.Deferrals {
		if d.Digest == "" && byTitle[d.Object] == nil && !f.isActivated() {
			f.list = append(f.list, &d)
		}
	}
}

// waive implements manifest.Decoded.Waive.
func (f *deferrer) waive(p object.Problem) bool {
	d, waiver := f.current[p.Object], upgrade.WaiverFor(p)
	if d == nil {
		return false
	}
	if !slices.Contains(d.Waivers, waiver) {
		if !f.isActivated() || p.Code == object.CodeDecryptionFailed || !f.Accepted.MayWaive(p) {
			return false
		}
		d.Waivers = append(d.Waivers, waiver)
	}
	f.used[usedWaiver{d.Object, waiver}] = true
	return true
}

// deferrals returns Set.Deferrals. A waiver ends with its problem, and a conditional rule with its use.
func (f *deferrer) deferrals(objects []Object) (all []upgrade.Deferral) {
	if len(f.list) == 0 {
		return nil
	}
	built := builtImagesByTitle(objects)
	for _, d := range f.list {
		if images := built[d.Object]; images != "" {
			if !f.isActivated() && images != d.Built {
				d.Changes = nil // otherwise the workload would keep its old image
				isSingleInstance := func(rule upgrade.Rule) bool { return rule == upgrade.SingleInstance }
				d.Rules = slices.DeleteFunc(slices.Clone(d.Rules), isSingleInstance)
			}
			d.Built = images
		}
		isUnused := func(w upgrade.Waiver) bool { return !f.used[usedWaiver{d.Object, w}] }
		d.Waivers = slices.DeleteFunc(slices.Clone(d.Waivers), isUnused)
		d.Rules = slices.DeleteFunc(slices.Clone(d.Rules), func(rule upgrade.Rule) bool {
			_, isUsed := f.usedRules.Load(usedRule{d.Object, rule})
			return !isUsed && slices.Contains(conditionalRules, rule)
		})
		if !d.IsEmpty() || f.isActivated() {
			all = append(all, *d)
		}
	}
	return all
}

// builtImagesByTitle returns the upgrade.Deferral.Built of each workload.
func builtImagesByTitle(objects []Object) map[string]string {
	built := map[string]string{}
	for _, o := range objects {
		if spec, _ := object.PodSpec(o.Object); spec != nil {
			isPulled := func(image string) bool { return !object.IsBuiltImage(image) }
			built[upgrade.Title(o.Object)] = strings.Join(slices.DeleteFunc(object.PodImages(spec), isPulled), " ")
		}
	}
	return built
}

// withoutDeferredNotes removes the notes that call an object not public, although its deferral keeps it public.
func withoutDeferredNotes(notes []object.Problem, deferrals []upgrade.Deferral) []object.Problem {
	isPublic := upgrade.KeptPublic(deferrals)
	isWrong := func(note object.Problem) bool { return note.Code == object.CodeNotPublic && isPublic[note.Object] }
	return slices.DeleteFunc(notes, isWrong)
}

// digestOf changes whenever a commit changes one of the manifests. It does not cover the plain values of a Secret,
// which its readers could otherwise guess.
func digestOf(manifests []decode.Located) string {
	var texts []string
	for _, m := range manifests {
		content := []any{m.Declared, m.Encrypted, m.Generated}
		if secret, ok := m.Object.(*corev1.Secret); ok {
			content[0] = []any{secret.Labels, secret.Type, slices.Sorted(maps.Keys(secret.Data))}
		}
		if m.Application != nil && m.Application.Digest != "" {
			content = append(content, m.Application.Digest)
		}
		text, _ := json.Marshal(content) // it holds only text and numbers
		texts = append(texts, string(text))
	}
	slices.Sort(texts)
	hash := sha256.New()
	for _, text := range slices.Compact(texts) {
		hash.Write([]byte(text))
	}
	return hex.EncodeToString(hash.Sum(nil)[:16])
}
