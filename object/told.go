package object

import (
	"cmp"
	"encoding/json"
	"iter"
	"slices"
)

// toldAnnotation of a Revision records the last notification sent to each listener. It is an annotation, not a field,
// so that servers of every version preserve it.
const toldAnnotation = "mainstay.dev/told"

// Told returns the last notification sent to a listener about the commit. known is false if there is no entry for it.
func (r *Revision) Told(listener string) (news string, known bool) {
	news, known = r.told()[listener]
	return news, known
}

// SetTold records what a listener was told.
func (r *Revision) SetTold(listener, news string) {
	told := r.told()
	if told == nil {
		told = map[string]string{}
	}
	told[listener] = news
	text, err := json.Marshal(told)
	if err != nil {
		panic(err) // impossible: the map holds only strings
	}
	if r.Annotations == nil {
		r.Annotations = map[string]string{}
	}
	r.Annotations[toldAnnotation] = string(text)
}

func (r *Revision) told() (told map[string]string) {
	text := r.Annotations[toldAnnotation]
	if text == "" || json.Unmarshal([]byte(text), &told) != nil {
		return nil
	}
	return told
}

// Successor returns the revision that replaced r, nil if it is not among the given ones any more.
func Successor(r *Revision, among iter.Seq[*Revision]) *Revision {
	var later []*Revision
	for other := range among {
		if other.Spec.Sequence > r.Spec.Sequence && !other.WasRefused() {
			later = append(later, other)
		}
	}
	if len(later) == 0 {
		return nil
	}
	return slices.MinFunc(later, func(a, b *Revision) int { return cmp.Compare(a.Spec.Sequence, b.Spec.Sequence) })
}
