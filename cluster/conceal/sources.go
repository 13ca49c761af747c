package conceal

import (
	"context"
	"strconv"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// Sources knows which fields are encrypted in the objects of a snapshot. It is not safe for concurrent use.
type Sources struct {
	View state.Reader

	former  map[state.Key][]state.Change[object.Object] // changes of Sources that had encrypted fields
	covered state.Version                               // former is complete up to this version
}

// Include prepares for the objects of a version, whose Sources may have changed or been deleted since. Versions must
// not decrease from call to call. The error is state.ErrCompacted if the version is too old.
func (s *Sources) Include(ctx context.Context, store *state.Store, version state.Version) error {
	if version <= s.covered {
		return nil
	}
	view, err := store.Wait(ctx, version)
	if err != nil {
		return err
	}
	*s = Sources{View: view, covered: view.Version}
	feed := state.ChangesOf(store, object.KindFor[*object.Source](), version)
	var changes [16]state.Change[object.Object]
	for {
		n, err := feed.Poll(changes[:])
		if n == 0 {
			return err
		}
		for _, c := range changes[:n] {
			s.remember(c)
		}
	}
}

func (s *Sources) remember(c state.Change[object.Object]) {
	if c.Old == nil || c.Old.GetAnnotations()[object.EncryptedAnnotation] == "" {
		return
	}
	if s.former == nil {
		s.former = map[state.Key][]state.Change[object.Object]{}
	}
	key := state.KeyOf(c.Old)
	s.former[key] = append(s.former[key], c)
}

// fieldsOf returns the encrypted fields that an object and its Source record.
func (s *Sources) fieldsOf(kind object.Kind, obj object.Object) []object.EncryptedField {
	key := state.Key{Namespace: obj.GetNamespace(), Name: object.SourceName(kind, obj.GetName())}
	fields := recordedIn(obj)
	if source, ok := state.Get[*object.Source](s.View, key); ok {
		fields = append(fields, recordedIn(source)...)
	}
	for _, c := range s.former[key] {
		written, _ := strconv.ParseUint(obj.GetResourceVersion(), 10, 64) // 0 hides the most
		// A commit writes a Source directly after its object.
		if c.Version > state.Version(written)+1 {
			fields = append(fields, recordedIn(c.Old)...)
		}
	}
	return fields
}

func recordedIn(obj object.Object) []object.EncryptedField {
	return Fields(obj.GetAnnotations()[object.EncryptedAnnotation])
}
