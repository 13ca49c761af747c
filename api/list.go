package api

import (
	"encoding/json"
	"fmt"
	"iter"
	"net/http"
	"strconv"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metainternal "k8s.io/apimachinery/pkg/apis/meta/internalversion"
	metainternalscheme "k8s.io/apimachinery/pkg/apis/meta/internalversion/scheme"
	metavalidation "k8s.io/apimachinery/pkg/apis/meta/internalversion/validation"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// request is a request to read objects.
type request struct {
	kind object.Kind
	key  state.Key // Name is "" for a collection
	form form
	r    *http.Request
}

func isTrue(s string) bool {
	b, err := strconv.ParseBool(s)
	return err == nil && b
}

// collection answers a list or a watch.
func (a *API) collection(w http.ResponseWriter, q request) error {
	opts, err := listOptions(q.r)
	if err != nil {
		return err
	}
	if isAbsent(q.kind) {
		opts.FieldSelector = nil // its fields are unknown, and there is nothing to select from
	}
	f, err := newFilter(q.kind, q.key.Namespace, opts.LabelSelector, opts.FieldSelector)
	if err != nil {
		return err
	}
	f.sight = a.sightOf(q.r, q.kind)
	if opts.Watch {
		return a.watch(q.r.Context(), w, watcher{
			api:     a,
			source:  a.sourceOf(q.kind),
			encoder: q.encoder(),
			filter:  f,
			opts:    opts,
		})
	}
	if pagesInVain(q.r, opts) {
		opts.Limit = 0
	}
	return compressed(w, q.r, func(w http.ResponseWriter) error { return a.list(w, q, listing{q.encoder(), f, opts}) })
}

// pagesInVain reports whether a request is the first of `kubectl get` with its default page size. kubectl collects all
// pages before it prints, and asks for at most five a second. Kubernetes' API lets a server ignore the limit.
func pagesInVain(r *http.Request, opts *metainternal.ListOptions) bool {
	const defaultChunkSize = 500
	return r.Header.Get("Kubectl-Command") == "kubectl get" && opts.Limit == defaultChunkSize && opts.Continue == ""
}

// encoder returns the encoder for the form that the client asked for.
func (q request) encoder() encoder {
	include := metav1.IncludeObjectPolicy(q.r.URL.Query().Get("includeObject"))
	return encoder{kind: q.kind, form: q.form, include: include}
}

func listOptions(r *http.Request) (*metainternal.ListOptions, error) {
	opts := &metainternal.ListOptions{}
	codec := metainternalscheme.ParameterCodec
	if err := codec.DecodeParameters(r.URL.Query(), metav1.SchemeGroupVersion, opts); err != nil {
		return nil, apierrors.NewBadRequest(err.Error())
	}
	if errs := metavalidation.ValidateListOptions(opts, true); len(errs) > 0 {
		return nil, apierrors.NewInvalid(metav1.Kind("ListOptions"), "", errs)
	}
	return opts, nil
}

// get answers with one object.
func (a *API) get(w http.ResponseWriter, q request) error {
	view, err := a.viewAt(q.r.Context(), q.r.URL.Query().Get("resourceVersion"))
	if err != nil {
		return err
	}
	sight := a.sightOf(q.r, q.kind)
	obj := a.lookUp(view, q)
	if obj = sight.see(obj); obj == nil {
		return apierrors.NewNotFound(q.kind.GroupResource(), q.key.Name)
	}
	sight.record(obj)
	body, err := q.encoder().one(obj)
	if err != nil {
		return err
	}
	writeJSON(w, http.StatusOK, json.RawMessage(body))
	return nil
}

// listing is the answer to a list request.
type listing struct {
	encoder
	filter
	opts *metainternal.ListOptions
}

func (a *API) list(w http.ResponseWriter, q request, l listing) error {
	at, after, err := a.page(q, l.opts)
	if err != nil {
		return err
	}
	all, err := a.sourceOf(q.kind).list(at, l.namespace)
	if err != nil {
		return a.notKept(at.version, after)
	}
	objs, left := l.choose(all, after)
	l.sight.record(objs...)
	meta := metav1.ListMeta{ResourceVersion: formatVersion(at.version)}
	if left > 0 {
		last := objs[len(objs)-1]
		meta.Continue = token{Version: at.version, Namespace: last.GetNamespace(), Name: last.GetName()}.String()
		if at.version == at.view.Version {
			a.pages.keep(at.view)
		}
		if l.everything() {
			meta.RemainingItemCount = &left
		}
	}
	if l.form == asTable {
		return l.writeTable(w, objs, meta)
	}
	return l.write(w, objs, meta)
}

// choose returns the matching objects that follow the key after, up to the limit. left is the number of objects that
// remain. With a selector, left is at most 1, because an exact count would mean testing every object.
func (l listing) choose(all iter.Seq[object.Object], after *state.Key) (objs []object.Object, left int64) {
	for obj := range all {
		if after != nil && !isAfter(state.KeyOf(obj), *after) {
			continue
		}
		if obj = l.sees(obj); obj == nil {
			continue
		}
		if l.opts.Limit > 0 && int64(len(objs)) == l.opts.Limit {
			if left++; !l.everything() {
				return objs, left
			}
			continue
		}
		objs = append(objs, obj)
	}
	return objs, left
}

func isAfter(k, other state.Key) bool {
	if k.Namespace != other.Namespace {
		return k.Namespace > other.Namespace
	}
	return k.Name > other.Name
}

// write streams the list. It holds only one encoded object at a time.
func (l listing) write(w http.ResponseWriter, objs []object.Object, meta metav1.ListMeta) error {
	gv, kind := l.kind.GroupVersion().String(), l.kind.ListName()
	if l.form == asMetadata {
		gv, kind = metaGroup+"/v1", "PartialObjectMetadataList"
	}
	header, err := json.Marshal(meta)
	if err != nil {
		return fmt.Errorf("encode list: %w", err)
	}
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-cache, private")
	if _, err := fmt.Fprintf(w, `{"kind":%q,"apiVersion":%q,"metadata":%s,"items":[`, kind, gv, header); err != nil {
		return err
	}
	for i, obj := range objs {
		body, err := l.one(obj)
		if err != nil {
			return err
		}
		if i > 0 {
			body = append([]byte{',', '\n'}, body...)
		}
		if _, err := w.Write(body); err != nil {
			return err
		}
	}
	_, err = w.Write([]byte("]}\n"))
	return err
}

func formatVersion(v state.Version) string { return strconv.FormatUint(uint64(v), 10) }
