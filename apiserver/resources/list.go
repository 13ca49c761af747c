package resources

import (
	"encoding/json"
	"iter"
	"net/http"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metainternal "k8s.io/apimachinery/pkg/apis/meta/internalversion"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/apiserver/auth"
	"github.com/mainstay-cluster/mainstay/apiserver/catalog"
	"github.com/mainstay-cluster/mainstay/apiserver/replica"
	"github.com/mainstay-cluster/mainstay/apiserver/request"
	"github.com/mainstay-cluster/mainstay/apiserver/respond"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// readRequest is a request to read objects.
type readRequest struct {
	encoder
	key state.Key // Name is "" for a collection
	r   *http.Request
}

// listOrWatch serves a list or a watch.
func (h *Handler) listOrWatch(w http.ResponseWriter, q readRequest) error {
	opts, err := request.ListOptions(q.r)
	if err != nil {
		return err
	}
	if catalog.IsAbsent(q.kind) {
		opts.FieldSelector = nil // its fields are unknown, and there is nothing to select from
	}
	selector, err := NewSelector(q.kind, q.key.Namespace, opts.LabelSelector, opts.FieldSelector)
	if err != nil {
		return err
	}
	selector.visibility = auth.VisibilityOf(q.r, q.kind)
	if opts.Watch {
		return h.watch(q.r.Context(), w, watcher{
			handler:  h,
			source:   h.sourceOf(q.kind),
			encoder:  q.encoder,
			Selector: selector,
			opts:     opts,
		})
	}
	if isKubectlDefaultPaging(q.r, opts) {
		opts.Limit = 0
	}
	l := listResponse{q.encoder, selector, opts}
	return respond.Compressed(w, q.r, func(w http.ResponseWriter) error { return h.list(w, q, l) })
}

// isKubectlDefaultPaging reports whether a request is for the first page of `kubectl get` with the default page size.
// Paging only slows kubectl down: it collects all pages before it prints, and requests at most five pages a second.
// Kubernetes' API lets a server ignore the limit.
func isKubectlDefaultPaging(r *http.Request, opts *metainternal.ListOptions) bool {
	const defaultChunkSize = 500
	return r.Header.Get("Kubectl-Command") == "kubectl get" && opts.Limit == defaultChunkSize && opts.Continue == ""
}

// get finds one object, and passes its visible part to write.
func (h *Handler) get(w http.ResponseWriter, q readRequest, write objectWriter) error {
	view, err := h.Replica.ViewAt(q.r.Context(), q.r.URL.Query().Get("resourceVersion"))
	if err != nil {
		return err
	}
	visibility := auth.VisibilityOf(q.r, q.kind)
	visibility.Sources.View = view
	obj := h.lookup(view, q)
	obj = visibility.Apply(obj)
	if obj == nil {
		return apierrors.NewNotFound(q.kind.GroupResource(), q.key.Name)
	}
	visibility.AuditSecrets(obj)
	return write(w, q, obj)
}

// objectWriter responds with a visible object, or with one of its subresources.
type objectWriter func(w http.ResponseWriter, q readRequest, obj object.Object) error

func writeObject(w http.ResponseWriter, q readRequest, obj object.Object) error {
	body, err := q.encodeObject(obj)
	if err != nil {
		return err
	}
	respond.JSON(w, http.StatusOK, json.RawMessage(body))
	return nil
}

// listResponse is the response to a list request.
type listResponse struct {
	encoder
	Selector
	opts *metainternal.ListOptions
}

func (h *Handler) list(w http.ResponseWriter, q readRequest, l listResponse) error {
	versioned, after, err := h.pageStart(q, l.opts)
	if err != nil {
		return err
	}
	all, err := h.sourceOf(q.kind).list(versioned, l.namespace)
	l.visibility.Sources.View = versioned.view
	if err == nil && versioned.version != versioned.view.Version {
		err = l.visibility.Sources.Include(q.r.Context(), h.Store, versioned.version)
	}
	if err != nil {
		return h.expiredListError(versioned.version, after)
	}
	meta := metav1.ListMeta{ResourceVersion: replica.FormatVersion(versioned.version)}
	isPaged := l.opts.Limit > 0 || after != nil
	if !isPaged && !l.visibility.IsAudited() { // nothing needs to be known before the first object is sent
		return l.write(w, l.selectEach(all), meta)
	}
	objs, remaining := l.selectPage(all, after)
	l.visibility.AuditSecrets(objs...)
	if remaining > 0 {
		last := objs[len(objs)-1]
		token := continueToken{Version: versioned.version, Namespace: last.GetNamespace(), Name: last.GetName()}
		meta.Continue = token.String()
		if versioned.version == versioned.view.Version {
			h.snapshots.add(versioned.view)
		}
		if l.selectsAll() {
			meta.RemainingItemCount = &remaining
		}
	}
	return l.write(w, slices.Values(objs), meta)
}

// selectEach yields the matching objects.
func (l listResponse) selectEach(all iter.Seq[object.Object]) iter.Seq[object.Object] {
	return func(yield func(object.Object) bool) {
		for obj := range all {
			visible := l.selectVisible(obj)
			if visible != nil && !yield(visible) {
				return
			}
		}
	}
}

// selectPage returns the matching objects that follow the key after, up to the limit. remaining is the number of
// objects after the page. With a selector, remaining is at most 1, because an exact count would mean testing every
// object.
func (l listResponse) selectPage(
	all iter.Seq[object.Object], after *state.Key,
) (objs []object.Object, remaining int64) {
	for obj := range all {
		if after != nil && state.KeyOf(obj).Compare(*after) <= 0 {
			continue
		}
		isFull := l.opts.Limit > 0 && int64(len(objs)) == l.opts.Limit
		if isFull && l.selectsAll() {
			if l.inNamespace(obj) && l.visibility.Shows(obj) {
				remaining++
			}
			continue
		}
		obj = l.selectVisible(obj)
		if obj == nil {
			continue
		}
		if isFull {
			return objs, 1
		}
		objs = append(objs, obj)
	}
	return objs, remaining
}

// write streams the list.
func (l listResponse) write(w http.ResponseWriter, objs iter.Seq[object.Object], meta metav1.ListMeta) error {
	if l.format == asTable {
		return l.writeTable(w, objs, meta)
	}
	gv, kind := l.kind.GroupVersion().String(), l.kind.ListName()
	if l.format == asMetadata {
		gv, kind = metaGroup+"/v1", "PartialObjectMetadataList"
	}
	return respond.List(w, metav1.TypeMeta{Kind: kind, APIVersion: gv}, meta, objs, l.encodeObject)
}
