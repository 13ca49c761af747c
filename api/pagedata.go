package api

import (
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"net/http"
	"net/url"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/mainstay-cluster/mainstay/api/overview"
	"github.com/mainstay-cluster/mainstay/api/webpage"
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
)

const (
	// overviewWait is how long a request waits for its answer to change. Proxies often give up after 30 seconds.
	overviewWait = 25 * time.Second
	// overviewPause limits how often a busy cluster is summarized for one waiting request.
	overviewPause = 500 * time.Millisecond
	// pageLogLines is how many earlier lines of a log the page gets.
	pageLogLines = "1000"
)

// pageData serves what the web page shows to the person who is signed in.
func (a *API) pageData(w http.ResponseWriter, r *http.Request, name string) error {
	id, err := a.visitorOf(r)
	if err != nil {
		return err
	}
	r = withCaller(r, id)
	switch name {
	case "overview":
		return a.sendChanged(w, r, func(view *state.Snapshot) ([]byte, error) { return a.encodeOverview(r, view) })
	case "commit":
		return a.pageCommit(w, r)
	case "log":
		return a.pageLog(w, r)
	}
	return notFound(r.URL.Path)
}

// sendChanged sends the result of encode. If the client already has that, the request waits until it changes.
func (a *API) sendChanged(w http.ResponseWriter, r *http.Request, encode func(*state.Snapshot) ([]byte, error)) error {
	view, err := a.consistent(r.Context())
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(r.Context(), overviewWait)
	defer cancel()
	for {
		body, err := encode(view)
		if err != nil {
			return err
		}
		if webpage.Known(r, body) {
			if view = a.nextView(ctx, view); view != nil {
				continue
			}
		}
		if err := context.Cause(r.Context()); err != nil {
			return err
		}
		webpage.Send(w, r, "application/json", body)
		return nil
	}
}

// nextView returns a newer snapshot than view, after overviewPause at the earliest. It returns nil if ctx ends first.
func (a *API) nextView(ctx context.Context, view *state.Snapshot) *state.Snapshot {
	select {
	case <-time.After(overviewPause):
	case <-ctx.Done():
		return nil
	}
	next, err := a.Store.Wait(ctx, view.Version+1)
	if err != nil {
		return nil
	}
	return next
}

func (a *API) encodeOverview(r *http.Request, view *state.Snapshot) ([]byte, error) {
	t := a.ticketOf(r)
	body, err := json.Marshal(struct {
		User        string `json:"user"`
		SeesCommits bool   `json:"seesCommits"`
		SeesNodes   bool   `json:"seesNodes"`
		overview.Overview
	}{
		User:        callerOf(r).Name,
		SeesCommits: t.may(accessToList(object.KindFor[*object.Revision](), "")),
		SeesNodes:   t.may(accessToList(object.KindFor[*corev1.Node](), "")),
		Overview:    overview.Of(a.listerFor(r, view)),
	})
	if err != nil {
		return nil, fmt.Errorf("encode the overview: %w", err)
	}
	return body, nil
}

// pageCommit sends the details of one commit.
func (a *API) pageCommit(w http.ResponseWriter, r *http.Request) error {
	const minDigits = 7 // as in Git's abbreviated hashes
	hash := r.URL.Query().Get("hash")
	if len(hash) < minDigits {
		return apierrors.NewBadRequest(fmt.Sprintf("a commit's hash needs at least %d digits", minDigits))
	}
	sources := object.KindFor[*object.Source]()
	sight := a.sightFor(r, sources, accessToList(sources, ""))
	reader := overview.Reader{MayList: func(group, resource, namespace string) bool {
		return sight.ticket.may(Access{Verb: "list", Group: group, Resource: resource, Namespace: namespace})
	}}
	return a.sendChanged(w, r, func(view *state.Snapshot) ([]byte, error) {
		details, err := reader.Details(a.listerFor(r, view), recordOf(view, hash), hash)
		if err != nil {
			return nil, err
		}
		body, err := json.Marshal(details)
		if err != nil {
			return nil, fmt.Errorf("encode the details of a commit: %w", err)
		}
		if !webpage.Known(r, body) {
			sight.record(details.Secrets()...)
		}
		return body, nil
	})
}

// recordOf returns the record of the commit whose hash starts with prefix.
func recordOf(view *state.Snapshot, prefix string) overview.Record {
	for revision := range state.List[*object.Revision](view, "") {
		if strings.HasPrefix(revision.Spec.Commit, prefix) && revision.Status.Phase != object.RevisionRejected {
			recorded, _ := state.Get[*object.RevisionPlan](view, state.KeyOf(revision))
			return overview.Record{Revision: revision, Plan: recorded}
		}
	}
	return overview.Record{}
}

// pageLog turns the request into one for the Kubernetes API, so that it is authorized and audited like `kubectl logs`.
func (a *API) pageLog(w http.ResponseWriter, r *http.Request) error {
	query := r.URL.Query()
	namespace, pod := query.Get("namespace"), query.Get("pod")
	if namespace == "" || pod == "" || strings.Contains(namespace+pod, "/") {
		return apierrors.NewBadRequest("a log needs the namespace and the name of a Pod")
	}
	options := url.Values{"container": {query.Get("container")}, "tailLines": {pageLogLines}}
	if isTrue(query.Get("previous")) {
		options.Set("previous", "true")
	} else {
		options.Set("follow", "true")
	}
	r = r.Clone(r.Context())
	r.Header = http.Header{}
	r.URL = &url.URL{Path: "/api/v1/namespaces/" + namespace + "/pods/" + pod + "/log", RawQuery: options.Encode()}
	if err := a.authorize(r, accessOf(r)); err != nil {
		return err
	}
	return a.read(w, r)
}

// listerFor returns what the caller would get by listing a kind in each namespace where they may.
func (a *API) listerFor(r *http.Request, view *state.Snapshot) overview.Lister {
	t := a.ticketOf(r)
	return func(kind object.Kind) iter.Seq[object.Object] {
		return func(yield func(object.Object) bool) {
			if !state.Has(view, kind) {
				return
			}
			sight := a.sightFor(r, kind, accessToList(kind, ""))
			everywhere := t.may(accessToList(kind, ""))
			for obj := range state.ListKind(view, kind, "") {
				if !everywhere && !t.may(accessToList(kind, obj.GetNamespace())) {
					continue
				}
				if seen := sight.see(obj); seen != nil && !yield(seen) {
					return
				}
			}
		}
	}
}

// accessToList returns the access that lists a kind in a namespace, or in the whole cluster if namespace is "".
func accessToList(kind object.Kind, namespace string) Access {
	return Access{
		Verb:      "list",
		Group:     kind.Group,
		Resource:  kind.Resource,
		Namespace: namespace,
	}
}
