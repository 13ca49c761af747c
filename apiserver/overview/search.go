package overview

import (
	"cmp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

const (
	maxFoundObjects = 200
	maxFoundOthers  = 20 // hosts, commits and Events each
	maxSearchWords  = 10
)

// bookkeeping lists the kinds that only repeat what a search finds elsewhere.
var bookkeeping = []string{"Event", "Revision", "Source", "ControllerRevision", "EndpointSlice", "Endpoints"}

// Results is the view of a search.
type Results struct {
	Objects List[Object] `json:"objects"`
	Hosts   List[Host]   `json:"hosts"`
	Commits List[Commit] `json:"commits"`
	Events  List[Event]  `json:"events"`
}

// Secrets returns the Secrets that the results name, without their content.
func (r Results) Secrets() []object.Object { return secretsAmong(r.Objects.Items) }

// words is a search in lower case.
type words []string

// match reports whether each word occurs in one of the texts. A search without words finds nothing.
func (w words) match(texts ...string) bool {
	all := strings.ToLower(strings.Join(texts, " "))
	return len(w) > 0 && !slices.ContainsFunc(w, func(word string) bool { return !strings.Contains(all, word) })
}

// Search returns what has every word of a text. It compares only what the user may see, and no object's data.
func (v *Viewer) Search(text string) Results {
	w := words(firstOf(strings.Fields(strings.ToLower(text)), maxSearchWords).Items)
	hosts := slices.DeleteFunc(v.Hosts(), func(h Host) bool { return !w.match("host", h.Host) })
	commits := slices.DeleteFunc(v.Commits().Commits, func(c Commit) bool {
		return !w.match("commit", c.Commit, c.Subject, c.Author)
	})
	var events []*corev1.Event
	for e := range list[*corev1.Event](v.Objects, "") {
		if w.match("event", e.Namespace, e.InvolvedObject.Name, e.Type, e.Reason, e.Message) {
			events = append(events, e)
		}
	}
	return Results{
		Objects: v.searchObjects(w),
		Hosts:   worstOf(hosts, maxFoundOthers),
		Commits: firstOf(commits, maxFoundOthers),
		Events:  newestEvents(v.Objects, events, maxFoundOthers),
	}
}

// hit is an object that a search has found.
type hit struct {
	kind *object.Kind
	obj  object.Object
	rank int // the lowest comes first
}

func (v *Viewer) searchObjects(w words) List[Object] {
	var hits []hit
	for _, kind := range v.Objects.kinds() {
		if !kind.Custom && slices.Contains(bookkeeping, kind.Kind) {
			continue
		}
		for obj := range visibleOf(v.Objects, kind, state.ListKind(v.Objects.View, kind, "")) {
			standsForOwner := kind.Workload != nil && metav1.GetControllerOfNoCopy(obj) != nil
			if !standsForOwner && w.match(v.Objects.searchTexts(kind, obj)...) {
				hits = append(hits, hit{kind: &kind, obj: obj, rank: w.rank(obj)})
			}
		}
	}
	slices.SortStableFunc(hits, func(a, b hit) int {
		return cmp.Or(cmp.Compare(a.rank, b.rank), cmp.Compare(a.obj.GetName(), b.obj.GetName()))
	})
	best := firstOf(hits, maxFoundObjects)
	found := List[Object]{Items: []Object{}, Omitted: best.Omitted}
	for _, h := range best.Items {
		found.Items = append(found.Items, v.objectOf(*h.kind, h.obj))
	}
	return found
}

// rank puts an object first if a word is its name, and last if a controller has created it.
func (w words) rank(obj object.Object) int {
	switch {
	case slices.Contains(w, obj.GetName()):
		return 0
	case metav1.GetControllerOfNoCopy(obj) == nil:
		return 1
	}
	return 2
}

// searchTexts returns the texts by which a visible object is found.
func (o *Objects) searchTexts(kind object.Kind, obj object.Object) []string {
	texts := []string{kind.Kind, obj.GetNamespace() + "/" + obj.GetName()}
	if part := composeview.NamedPart(obj); part != nil {
		texts = append(texts, part.Name)
	}
	if spec, _ := object.PodSpec(obj); spec != nil {
		texts = append(texts, imagesOf(spec)...)
	}
	if source, ok := o.sourceOf(obj); ok {
		texts = append(texts, source.Spec.Path)
	}
	return texts
}
