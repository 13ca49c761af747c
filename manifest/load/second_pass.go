package load

import (
	"cmp"
	"context"
	"maps"
	"path"
	"runtime"
	"slices"
	"sync"

	"github.com/mainstay-cluster/mainstay/internal/agekey"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest"
	"github.com/mainstay-cluster/mainstay/manifest/addon/sealed"
	"github.com/mainstay-cluster/mainstay/manifest/clusterkey"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
	"github.com/mainstay-cluster/mainstay/manifest/encrypted"
	"github.com/mainstay-cluster/mainstay/manifest/source"
)

// plaintextCache holds what one call of LoadDecrypted has decrypted, for the next call. It is separate from the
// manifestCache, so that Load cannot reach a plaintext.
type plaintextCache struct {
	files     sync.Map // encrypted.Plaintexts by encrypted.File.ID
	manifests sync.Map // decrypted manifests, by the manifest with placeholders or by renderingKey
}

// decryption is the state of one call of LoadDecrypted.
type decryption struct {
	loader            *Loader
	key               *agekey.Key
	clusterKey        *clusterkey.Key // nil unless a chart needs it
	previous, current *plaintextCache
	first             map[unitID]renderedUnit                    // the units of the first pass
	lookups           map[source.ID][]source.Lookup              // those of the charts in the first pass
	unsealed          encrypted.Plaintexts                       // the values of all SealedSecrets, or nil
	secrets           map[*decode.Conversion]*decode.Declaration // the results of secretOf
}

// unitID identifies a unit in both passes.
type unitID struct {
	app   source.ID
	index int
}

func (l *Loader) newDecryption() *decryption {
	return &decryption{
		loader:   l,
		key:      cmp.Or(l.Server, &Server{}).Key,
		previous: cmp.Or(l.plaintexts.Load(), &plaintextCache{}),
		current:  &plaintextCache{},
		secrets:  map[*decode.Conversion]*decode.Declaration{},
	}
}

// cached returns a value from either cache, and keeps it in the current one.
func cached[T any](current, previous *sync.Map, key any) (value T, ok bool) {
	found, ok := current.Load(key)
	if !ok {
		if found, ok = previous.Load(key); !ok {
			return value, false
		}
		current.Store(key, found)
	}
	return found.(T), true
}

// decryptFile returns the values of a SOPS file, or why it cannot be decrypted.
func (d *decryption) decryptFile(f *encrypted.File) (encrypted.Plaintexts, *object.Problem) {
	if values, ok := cached[encrypted.Plaintexts](&d.current.files, &d.previous.files, f.ID); ok {
		return values, nil
	}
	values, problem := f.Decrypt(d.key)
	d.loader.decrypted.Add(1)
	if problem == nil {
		d.current.files.Store(f.ID, values)
	}
	return values, problem
}

// values implements source.Scope.Decrypt.
func (d *decryption) values(f *encrypted.File) encrypted.Plaintexts {
	values, _ := d.decryptFile(f) // open has reported the problem
	return values
}

// open decrypts the SOPS files of a tree, and its cluster key if a chart needs it. It returns their problems.
func (d *decryption) open(ctx context.Context, tree Tree, t manifest.Decoded) (problems []object.Problem, err error) {
	seen := map[string]bool{}
	files := slices.DeleteFunc(encryptedFiles(t), func(f source.EncryptedFile) bool {
		defer func() { seen[f.ID] = true }()
		return seen[f.ID]
	})
	failures := make([]*object.Problem, len(files))
	inParallel(len(files), runtime.GOMAXPROCS(0), func(i int) {
		if ctx.Err() == nil {
			_, failures[i] = d.decryptFile(files[i].File)
		}
	})
	for i, failure := range failures {
		if failure != nil {
			failure.Path = files[i].Path
			problems = append(problems, *failure)
		}
	}
	if len(problems) > 0 || ctx.Err() != nil {
		return problems, context.Cause(ctx)
	}
	if slices.ContainsFunc(t.Rendered, func(m manifest.Rendered) bool { return isRenderedAgain(m.Manifest) }) {
		file, err := clusterkey.Read(ctx, tree)
		if err != nil {
			return nil, err
		}
		d.clusterKey, problems = file.Open(d.key)
	}
	if len(t.Applications) > 0 {
		err = d.unseal(ctx, t)
	}
	return problems, err
}

// unseal sets d.unsealed. Package resolve opens the SealedSecrets again, and reports their problems.
func (d *decryption) unseal(ctx context.Context, t manifest.Decoded) error {
	var objects []decode.Located
	for _, m := range t.Manifests() {
		objects = d.decrypt(m).Locate(objects, decode.Located{})
	}
	d.unsealed = sealed.Unseal(d.loader.unseal).Values(ctx, objects)
	return context.Cause(ctx)
}

// secretOf returns the Secret of a SealedSecret. It has placeholders in the first pass.
func (p *pass) secretOf(o decode.Located) *decode.Declaration {
	d := p.decryption
	if d == nil || d.unsealed == nil {
		return o.Converted()
	}
	if d.secrets[o.Conversion] == nil {
		secret, _ := o.Convert(d.unsealed) // package resolve reports the problems
		d.secrets[o.Conversion] = secret.Declaration
	}
	return d.secrets[o.Conversion]
}

// decrypt returns a manifest with the real values in place of the placeholders of its SOPS files.
func (d *decryption) decrypt(m *decode.Manifest) *decode.Manifest {
	if len(m.Encrypted) == 0 || m.HasFailed() {
		return m
	}
	if known, ok := cached[*decode.Manifest](&d.current.manifests, &d.previous.manifests, m); ok {
		return known
	}
	first, _ := d.current.manifests.LoadOrStore(m, d.fill(m))
	return first.(*decode.Manifest)
}

// fill is decrypt without the cache.
func (d *decryption) fill(m *decode.Manifest) *decode.Manifest {
	values := encrypted.Plaintexts{}
	for _, f := range m.Encrypted {
		maps.Copy(values, d.values(f.File))
	}
	return m.Decrypted(values)
}

// credentials returns the data of a Secret during the first pass.
func (d *decryption) credentials(ctx context.Context, secret indexed) map[string][]byte {
	files := secret.manifest.Encrypted
	canDecrypt := len(foreignFiles(files)) == 0 && len(missingKeys(files, d.key)) == 0
	if !secret.HasPlaceholders() || !canDecrypt {
		return plainCredentials(ctx, secret)
	}
	for _, o := range d.decrypt(secret.manifest).Locate(nil, decode.Located{}) {
		if o.SourceID() == secret.SourceID() {
			return plainCredentials(ctx, indexed{Located: o})
		}
	}
	return nil
}

// secondPass reads a tree again, with the real values. It renders only the units that depend on them.
func (d *decryption) secondPass(ctx context.Context, first *pass) (*pass, error) {
	scope := first.scope
	scope.Decrypt = d.values
	if d.clusterKey != nil {
		scope.Derive, scope.KeyID = d.clusterKey.Derive, d.clusterKey.Fingerprint()
	}
	p := d.loader.newPass(first.prefix, scope)
	p.decryption, p.listing, p.reusable = d, first.listing, d.remember(first)
	p.deferrer = first.deferrer
	p.files, p.charts = slices.Clone(first.files), first.charts
	p.rootUnits, p.rootLookups = first.rootUnits, first.rootLookups
	p.definitions = first.definitions
	p.composeFiles, p.projects = first.composeFiles, first.projects
	ofProjects := p.claimed()
	inParallel(len(p.files), runtime.GOMAXPROCS(0), func(i int) {
		if !ofProjects[path.Join(p.prefix, p.listing.Files[i].Path)] {
			p.files[i] = d.decrypt(p.files[i])
		}
	})
	var err error
	if slices.ContainsFunc(first.roots, func(u renderedUnit) bool { return isRenderedAgain(u.Manifest) }) {
		err = p.renderRootsAgain(ctx)
	} else {
		p.roots, err = p.renderUnits(ctx, source.ID{}, p.rootUnits)
	}
	if err != nil {
		return nil, err
	}
	return p, p.expandAll(ctx)
}

// remember sets d.first, and returns the expansions whose own units involve no secret.
func (d *decryption) remember(first *pass) map[source.ID]*expansion {
	d.first, d.lookups = map[unitID]renderedUnit{}, map[source.ID][]source.Lookup{}
	for i, unit := range first.roots {
		d.first[unitID{index: i}] = unit
	}
	reusable := maps.Clone(first.expansions)
	for _, e := range first.allExpansions() {
		for _, app := range e.applications {
			d.lookups[app.ID] = app.lookups
			for i, unit := range app.units {
				d.first[unitID{app.ID, i}] = unit
				if e.object != nil && involvesSecrets(unit.Manifest) {
					delete(reusable, e.object.ID)
				}
			}
		}
	}
	return reusable
}

// renderingKey identifies a unit's real output, with the fields that are marked in it.
type renderingKey struct{ first, second, clusterKey string }

// decryptUnit returns the real manifest of a unit.
func (p *pass) decryptUnit(ctx context.Context, id unitID, unit source.Unit) (*decode.Manifest, error) {
	d := p.decryption
	first, isKnown := d.first[id]
	if !isKnown {
		return decode.Failed(secretName(source.StartOf(unit.Root()))), nil
	}
	// Without a cache key, only a unit below --path is known to have the same inputs: no object can change them.
	hasSameInputs := first.key == unit.CacheKey() && (first.key != "" || id.app == source.ID{})
	if hasSameInputs && !isRenderedAgain(first.Manifest) { // filling in the placeholders is enough
		return d.decrypt(first.Manifest), nil
	}
	key := renderingKey{first.key, unit.CacheKey(), p.scope.KeyID}
	if m, ok := cached[*decode.Manifest](&d.current.manifests, &d.previous.manifests, key); ok {
		return m, nil
	}
	if m, ok := p.rendered.Load(key); ok {
		return m.(*decode.Manifest), nil
	}
	m, err := p.renderDecrypted(ctx, unit, first.Manifest)
	if err != nil || key.first == "" || key.second == "" {
		return m, err
	}
	known := &d.current.manifests
	if len(m.Problems) > 0 { // only for this pass: the expansion ends only if a unit keeps its manifest
		known = &p.rendered
	}
	stored, _ := known.LoadOrStore(key, m)
	return stored.(*decode.Manifest), nil
}

// renderDecrypted renders a unit with the real values, and marks the fields that differ from its public manifest.
func (p *pass) renderDecrypted(
	ctx context.Context, unit source.Unit, public *decode.Manifest,
) (*decode.Manifest, error) {
	d, comparison := p.decryption, decode.Compare(public, p.scope.Derive)
	m, err := p.render(ctx, unit, comparison.HideChecksums)
	switch {
	case err != nil || m.HasFailed():
		return m, err
	case m.NeedsKey != nil && d.clusterKey == nil:
		return decode.Failed(noClusterKey(*m.NeedsKey, 0)), nil
	}
	m = d.fill(m) // even if it has problems, which may be skipped or waived
	if at, ok := comparison.Mark(m); !ok {
		failed := decode.Failed(append(m.Problems, secretName(at))...)
		failed.Lookups = m.Lookups // their results may solve the problem
		return failed, nil
	}
	return m, nil
}

// secretName returns the problem of an object that exists only with the real values.
func secretName(at source.Place) object.Problem {
	return at.Problem(object.CodeDecryptionFailed, "the name or the existence of this object depends on an encrypted "+
		"or generated value, so no plan could show it: move that value to a plain file")
}

// withPublicApplications returns a decrypted tree with the applications of the tree with placeholders. Those hold no
// secret, so they may be shown and stored.
func withPublicApplications(decrypted, public manifest.Decoded) manifest.Decoded {
	byID := map[source.ID]*source.Application{}
	for _, app := range public.Applications {
		byID[app.ID] = app
	}
	for i, m := range decrypted.Rendered {
		if m.Application != nil {
			decrypted.Rendered[i].Application = cmp.Or(byID[m.Application.ID], m.Application)
		}
	}
	decrypted.Applications = public.Applications
	return decrypted
}
