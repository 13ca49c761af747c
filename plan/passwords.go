package plan

import (
	"bytes"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/mainstay-cluster/mainstay/cluster/reload"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/plan/fielddiff"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// A chart's generated values derive from where they land, so they change when that moves. Desired.Generated shows this
// without the key. Only an activation can see that a commit gives the same value in another way.

// changedPasswords returns the objects, as namespace/name, whose generated values a plan changes or replaces.
func (p *Plan) changedPasswords(r state.Reader) []string {
	namespaces := p.namespacesWithPasswords()
	if len(namespaces) == 0 {
		return nil
	}
	for i := range p.transfers {
		if t := &p.transfers[i]; t.spec.Volume != "" {
			namespaces.Insert(t.claim.Namespace)
		}
	}
	c := passwordCheck{
		reader:    r,
		desired:   map[state.Key]*Desired{},
		transfers: p.transfers,
		changed:   sets.Set[string]{},
	}
	for i := range p.desired {
		if d := &p.desired[i]; namespaces.Has(d.Object.GetNamespace()) {
			c.desired[SourceKeyOf(d)] = d
		}
	}
	for namespace := range namespaces {
		for source := range activeSources(r, namespace) {
			c.checkSecret(source)
			c.checkWorkload(source)
		}
	}
	for volume := range state.List[*corev1.PersistentVolume](r, "") {
		c.checkLeftVolume(volume)
	}
	if len(c.changed) == 0 {
		return nil
	}
	return sets.List(c.changed)
}

// namespacesWithPasswords returns the namespaces that have generated or kept values before or after a plan.
func (p *Plan) namespacesWithPasswords() sets.Set[string] {
	namespaces := sets.Set[string]{}
	for i := range p.desired {
		if d := &p.desired[i]; len(d.Generated)+len(d.Kept) > 0 {
			namespaces.Insert(d.Object.GetNamespace())
		}
	}
	for i := range p.Changes {
		if c := &p.Changes[i]; len(recordOf(c.OldSource, generatedRecord)) > 0 {
			namespaces.Insert(c.Key.Namespace)
		}
	}
	return namespaces
}

type passwordCheck struct {
	reader    state.Reader
	desired   map[state.Key]*Desired // by the key of their Source
	transfers []transferRequest
	changed   sets.Set[string]
}

// checkSecret finds the entries of a Secret in which a generated value replaces another value, or is replaced.
func (c *passwordCheck) checkSecret(source *object.Source) {
	d := c.desired[state.KeyOf(source)]
	if d == nil || d.Kind.Kind != "Secret" {
		return
	}
	after := d.Object.(*corev1.Secret)
	before, exists := state.Get[*corev1.Secret](c.reader, state.KeyOf(after))
	if !exists {
		return
	}
	old := recordOf(source, generatedRecord)
	for key, value := range after.Data {
		previous, had := before.Data[key]
		isKept := !d.NotCompared && bytes.Equal(previous, value)
		if had && old[key] != d.Generated[key] && !isKept && !isCertificate(string(previous)) {
			c.changed.Insert(state.KeyOf(after).String())
		}
	}
}

// checkWorkload finds the generated values that a workload gets something else in place of. A workload that only loses
// one, as when a feature is switched off, needs no confirmation.
func (c *passwordCheck) checkWorkload(source *object.Source) {
	kind, key, ok := DeclaredObject(source)
	if !ok || !keepsPasswords(kind) {
		return
	}
	live, exists := state.GetKind(c.reader, kind, key)
	if !exists {
		return
	}
	c.checkKept(live)
	before := inputsOf(live, c.recorded)
	if len(before.generated) == 0 {
		return
	}
	for _, successor := range c.successorsOf(live, source) {
		after := inputsOf(successor.Object, c.declared)
		if before.all.IsSuperset(after.all) {
			continue
		}
		for digest, old := range before.generated {
			_, isKept := after.generated[digest]
			if !isKept && !after.secrets.Has(old.value) && !isCertificate(old.value) {
				c.changed.Insert(old.holder.String())
			}
		}
	}
}

// checkKept finds the entries that a workload uses, and that a commit changes although Helm would keep them.
func (c *passwordCheck) checkKept(workload object.Object) {
	spec, _ := object.PodSpec(workload)
	for ref := range podspec.References(spec) {
		kind, _ := object.ByName(ref.Kind)
		key := state.Key{Namespace: workload.GetNamespace(), Name: ref.Name}
		d := c.desired[tables.SourceKey(kind, key)]
		live, exists := state.GetKind(c.reader, kind, key)
		if !exists || d == nil || d.NotCompared {
			continue
		}
		before, after := reload.DataOf(live), reload.DataOf(d.Object)
		for _, entry := range d.Kept {
			old, had := before[entry]
			isUsed := ref.Key == "" || ref.Key == entry
			if isUsed && had && old != after[entry] && !d.isGuessed(entry) && !isCertificate(old) {
				c.changed.Insert(key.String())
			}
		}
	}
}

// isGuessed reports whether a plan only assumes that an entry changes.
func (d *Desired) isGuessed(entry string) bool {
	field := fielddiff.TreeOf(d.Encrypted).At("data", entry)
	hasCiphertext := field != nil && field.Digest != guessDigest || d.Hidden.Digest != ""
	return d.hasPlaceholders && (hasCiphertext || d.Generated[entry] != "")
}

// isCertificate reports whether a value is only a certificate. Nothing depends on one as it does on a key.
func isCertificate(value string) bool {
	return strings.HasPrefix(value, "-----BEGIN CERTIFICATE-----") && !strings.Contains(value, "PRIVATE KEY")
}

// contents is what an object holds, before or after a plan.
type contents struct {
	generated map[string]string // see Desired.Generated
	secrets   map[string][]byte // the data of a Secret; the values are nil if they must not be compared
}

func (c *passwordCheck) recorded(kind object.Kind, key state.Key) (found contents) {
	found.generated = recordOf(tables.Source(c.reader, kind, key), generatedRecord)
	if secret, ok := state.Get[*corev1.Secret](c.reader, key); ok && kind.Kind == "Secret" {
		found.secrets = secret.Data
	}
	return found
}

func (c *passwordCheck) declared(kind object.Kind, key state.Key) (found contents) {
	d := c.desired[tables.SourceKey(kind, key)]
	if d == nil {
		return found
	}
	found.generated = d.Generated
	secret, isSecret := d.Object.(*corev1.Secret)
	if !isSecret {
		return found
	}
	found.secrets = maps.Clone(secret.Data)
	if d.NotCompared {
		for key := range found.secrets {
			found.secrets[key] = nil
		}
	}
	return found
}

// inputs are the values that a workload gets.
type inputs struct {
	generated map[string]generatedValue // by digest
	secrets   sets.Set[string]          // the known values of its Secrets, except for empty ones
	all       sets.Set[string]          // identifies each input that may hold a password
}

type generatedValue struct {
	holder state.Key
	value  string // "" outside of a Secret
}

func inputsOf(workload object.Object, read func(object.Kind, state.Key) contents) inputs {
	in := inputs{generated: map[string]generatedValue{}, secrets: sets.Set[string]{}, all: sets.Set[string]{}}
	in.add(state.KeyOf(workload), "", read(object.KindOf(workload), state.KeyOf(workload)))
	spec, _ := object.PodSpec(workload)
	for ref := range podspec.References(spec) {
		key := state.Key{Namespace: workload.GetNamespace(), Name: ref.Name}
		if ref.Kind == "ConfigMap" {
			in.add(key, "", read(object.KindFor[*corev1.ConfigMap](), key))
			continue
		}
		in.all.Insert("Secret " + ref.Name + " " + ref.Key)
		in.add(key, ref.Key, read(object.KindFor[*corev1.Secret](), key))
	}
	for container := range podspec.Containers(spec) {
		for _, env := range container.Env {
			if env.ValueFrom == nil {
				in.all.Insert("variable " + env.Name)
			}
		}
	}
	return in
}

// add adds one entry of an object, or all of them if entry is "".
func (in *inputs) add(holder state.Key, entry string, found contents) {
	for _, key := range slices.Sorted(maps.Keys(found.generated)) {
		if entry == "" || entry == key {
			in.generated[found.generated[key]] = generatedValue{holder, string(found.secrets[key])}
			in.all.Insert(found.generated[key])
		}
	}
	for key, value := range found.secrets {
		if entry != "" && entry != key {
			continue
		}
		in.all.Insert("Secret " + holder.Name + " " + key)
		if len(value) > 0 {
			in.secrets.Insert(string(value))
		}
	}
}
