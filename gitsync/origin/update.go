package origin

import (
	"bytes"
	"cmp"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/go-git/go-git/v5/plumbing"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
)

const (
	// maxPacks limits the number of packs, because each object lookup searches them one by one.
	maxPacks = 50
	// partSize is the size of the chunks in which a pack is stored. An encoded chunk must fit the store's limit on
	// object size.
	partSize = 3 << 20
)

// ErrMoved means that a reference has changed since the update was prepared.
var ErrMoved = errors.New("somebody else has pushed at the same moment: try again")

// Move changes a reference. A zero hash stands for a reference that does not exist.
type Move struct {
	Name     plumbing.ReferenceName
	Old, New plumbing.Hash
}

// Update is a prepared change of the repository.
type Update struct {
	head  plumbing.ReferenceName
	moves []Move
	name  string          // the name of the new pack; "" if there is none
	data  []byte          // the content of the new pack
	drop  map[string]bool // the names of the packs that the new one replaces
}

// Prepare returns an update that moves references and stores objects. objects is the result of Added for the new tips.
// alive lists commits to keep even if no reference reaches them. The error is a LimitError if the repository would grow
// too large.
func (r *Repository) Prepare(
	head plumbing.ReferenceName, moves []Move, objects, alive []plumbing.Hash,
) (*Update, error) {
	u := &Update{head: head, moves: moves, drop: map[string]bool{}}
	stored := r.stored()
	if len(objects) > 0 && len(stored) >= maxPacks {
		objects = r.merge(u, stored, objects)
	}
	err := u.pack(r, objects)
	total := int64(len(u.data))
	for _, p := range stored {
		if !u.drop[p.name] {
			total += p.size
		}
	}
	if total > r.maxBytes {
		err = ErrFull
	}
	if err == ErrFull {
		return u, r.clean(u, alive)
	}
	return u, err
}

// stored returns the packs that are in the store, the smallest first.
func (r *Repository) stored() []*pack {
	packs := slices.DeleteFunc(slices.Clone(r.packs), func(p *pack) bool { return !p.isStored() })
	slices.SortFunc(packs, func(a, b *pack) int {
		return cmp.Or(cmp.Compare(a.size, b.size), strings.Compare(a.name, b.name))
	})
	return packs
}

// merge marks small packs to be replaced by the update, and returns all objects for the new pack. It keeps packs that
// are much larger than all smaller ones together, so objects are rarely rewritten.
func (r *Repository) merge(u *Update, stored []*pack, objects []plumbing.Hash) []plumbing.Hash {
	small, merged := int64(0), 0
	for i, p := range stored {
		if i < 2 || p.size <= 2*small {
			merged = i + 1
		}
		small += p.size
	}
	for _, p := range stored[:merged] {
		u.drop[p.name] = true
	}
	all := map[plumbing.Hash]bool{}
	for _, hash := range objects {
		all[hash] = true
	}
	for _, p := range stored[:merged] {
		for _, hash := range p.hashes() {
			all[hash] = true
		}
	}
	return slices.SortedFunc(maps.Keys(all), byHash)
}

func byHash(a, b plumbing.Hash) int { return bytes.Compare(a[:], b[:]) }

// clean collects garbage: it makes the update replace all packs with a single one. That pack holds only the objects
// reachable from alive and from the references, before or after the update.
func (r *Repository) clean(u *Update, alive []plumbing.Hash) error {
	tips := slices.Collect(maps.Values(r.References))
	for _, m := range u.moves {
		if !m.New.IsZero() {
			tips = append(tips, m.New)
		}
	}
	for _, hash := range alive {
		if r.findPack(hash) >= 0 {
			tips = append(tips, hash)
		}
	}
	objects, err := r.Select(Selection{Wants: tips})
	if err != nil {
		return err
	}
	for _, p := range r.stored() {
		u.drop[p.name] = true
	}
	return u.pack(r, objects)
}

// pack makes the update's new pack.
func (u *Update) pack(r *Repository, objects []plumbing.Hash) error {
	if len(objects) == 0 {
		return nil
	}
	data := limited{maxBytes: r.maxBytes}
	if err := r.WritePack(&data, objects); errors.Is(err, ErrFull) {
		return ErrFull
	} else if err != nil {
		return err
	}
	u.data = data.Bytes()
	u.name = hex.EncodeToString(u.data[len(u.data)-sumSize:])
	return nil
}

// limited is a buffer for a pack. Write returns ErrFull instead of growing it beyond maxBytes.
type limited struct {
	bytes.Buffer
	maxBytes int64
}

// Write implements io.Writer.
func (l *limited) Write(p []byte) (int, error) {
	if int64(l.Len()+len(p)) > l.maxBytes {
		return 0, ErrFull
	}
	return l.Buffer.Write(p)
}

// Write adds the update to a transaction. It returns ErrMoved if a reference has moved since Prepare.
func (u *Update) Write(tx *state.Txn) error {
	for _, m := range u.moves {
		if err := m.write(tx); err != nil {
			return err
		}
	}
	put(tx, plumbing.HEAD, object.GitReferenceSpec{Target: u.head.String()})
	known := false
	for _, part := range slices.Collect(state.List[*object.GitPack](tx, "")) {
		name, _, _ := strings.Cut(part.Name, "-")
		known = known || name == u.name
		if u.drop[name] && name != u.name {
			tx.Delete(part)
		}
	}
	if known {
		return nil // the same objects were pushed before
	}
	i := 0
	for data := range slices.Chunk(u.data, partSize) {
		part := &object.GitPack{Spec: object.GitPackSpec{Data: data}}
		part.Name = fmt.Sprintf("%s-%03d", u.name, i)
		tx.Create(part)
		i++
	}
	return nil
}

func (m Move) write(tx *state.Txn) error {
	stored, known := state.Get[*object.GitReference](tx, state.Key{Name: m.Name.String()})
	now := plumbing.ZeroHash
	if known {
		now = plumbing.NewHash(stored.Spec.Hash)
	}
	switch {
	case now != m.Old:
		return ErrMoved
	case !m.New.IsZero():
		put(tx, m.Name, object.GitReferenceSpec{Hash: m.New.String()})
	case known:
		tx.Delete(stored)
	}
	return nil
}

// put creates a reference, or changes it.
func put(tx *state.Txn, name plumbing.ReferenceName, spec object.GitReferenceSpec) {
	stored, known := state.Get[*object.GitReference](tx, state.Key{Name: name.String()})
	if !known {
		ref := &object.GitReference{Spec: spec}
		ref.Name = name.String()
		tx.Create(ref)
		return
	}
	changed := stored.DeepCopy()
	changed.Spec = spec
	tx.Update(changed)
}
