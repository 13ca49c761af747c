package api

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	utilnet "k8s.io/apimachinery/pkg/util/net"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
)

const (
	// maxDryRun limits the body of a dry run. The value is kube-apiserver's for any write.
	maxDryRun = 3 << 20
	// maxWarnings limits the Warning headers of one answer.
	maxWarnings = 10
)

// DryRunRequest asks what a commit would do that changes or removes the manifest of one object.
type DryRunRequest struct {
	View     *state.Snapshot
	Kind     object.Kind
	Key      state.Key
	Manifest []byte // JSON; nil if the commit removes the manifest
	// MayReadAll and MayList say what the caller may read. The result must not depend on any other object.
	MayReadAll bool
	MayList    func(kind object.Kind, namespace string) bool
}

// DryRunResult is the answer to a DryRunRequest.
type DryRunResult struct {
	Object   object.Object    // as it would be after the commit; nil if there are problems, or for a removal
	Problems []object.Problem // why the commit would be rejected
	Warnings []string
}

// dryRun is a write that the client only wants to try.
type dryRun struct {
	r    *http.Request
	kind object.Kind
	form object.Kind // of the body and the answer; it differs from kind only for autoscaling/v1
	key  state.Key
	body []byte
}

// errUndeclarable means that no commit can express the write of a dry run.
var errUndeclarable = errors.New("no commit can do this")

// writeOrTry answers a request that would change something. A dry run is tried, if a commit could do the same. Anything
// else is refused.
func (a *API) writeOrTry(w http.ResponseWriter, r *http.Request, access Access) error {
	d, err := a.dryRunOf(r)
	if err != nil {
		return err
	}
	if d == nil {
		return a.write(r, access)
	}
	sent, err := d.document()
	if err != nil {
		return err
	}
	if err := a.authorize(d.r, getting(d.kind, d.key.Namespace, d.key.Name)); err != nil {
		return err
	}
	var view *state.Snapshot
	var result DryRunResult
	err = a.dryRuns.run(r.Context(), func(ctx context.Context) (err error) {
		view, result, err = a.try(ctx, d, sent)
		return err
	})
	if errors.Is(err, errUndeclarable) {
		return a.write(r, access)
	}
	if err != nil {
		return err
	}
	return d.answer(w, view, result)
}

// try returns the result of the equivalent commit, and the snapshot that it was computed from.
func (a *API) try(ctx context.Context, d *dryRun, sent jsonMap) (view *state.Snapshot, result DryRunResult, err error) {
	if err := a.checkReady(); err != nil {
		return nil, result, err
	}
	if view, err = a.consistent(ctx); err != nil {
		return nil, result, err
	}
	if err := d.checkLive(view, sent); err != nil {
		return nil, result, err
	}
	if !d.isDeclarable(view) {
		return nil, result, errUndeclarable
	}
	manifest, err := d.manifest(view, sent)
	if err != nil {
		return nil, result, err
	}
	result, err = a.DryRun(ctx, d.request(a.ticketOf(d.r), view, manifest))
	return view, result, err
}

// dryRunOf returns nil unless r is a dry run for one object of a kind that Git can declare.
func (a *API) dryRunOf(r *http.Request) (*dryRun, error) {
	at, _ := parsePath(r.URL.Path) // other paths name no kind
	form, ok := at.kind(readable(a.Store))
	kind := storedAs(form)
	modes := r.URL.Query()["dryRun"]
	switch {
	case a.DryRun == nil, !ok, !kind.Declarable, at.sub != "", kind.Namespaced != at.namespaced:
		return nil, nil
	case methodVerbs[r.Method] == "", (r.Method == http.MethodPost) != (at.key.Name == ""):
		return nil, nil
	case modes == nil && r.Method != http.MethodDelete:
		return nil, nil
	}
	body, err := io.ReadAll(http.MaxBytesReader(nil, r.Body, maxDryRun))
	if err != nil {
		return nil, fmt.Errorf("read the request: %w", err)
	}
	d := &dryRun{
		r:    r,
		kind: kind,
		form: form,
		key:  at.key,
		body: body,
	}
	if r.Method == http.MethodDelete {
		modes = append(modes, d.deleteOptions().DryRun...)
	}
	if len(modes) == 0 {
		return nil, nil
	}
	if slices.ContainsFunc(modes, func(mode string) bool { return mode != metav1.DryRunAll }) {
		return nil, apierrors.NewBadRequest("dryRun must be All")
	}
	return d, nil
}

// checkLive returns the error with which Kubernetes would refuse the write because of the live object.
func (d *dryRun) checkLive(view *state.Snapshot, sent jsonMap) error {
	live, exists := state.GetKind(view, d.kind, d.key)
	version, _ := metadataIn(sent)["resourceVersion"].(string)
	switch {
	case d.r.Method == http.MethodPost && exists:
		return apierrors.NewAlreadyExists(d.kind.GroupResource(), d.key.Name)
	case d.r.Method != http.MethodPost && !exists && !d.isApply():
		return apierrors.NewNotFound(d.kind.GroupResource(), d.key.Name)
	case exists && version != "" && version != live.GetResourceVersion():
		changed := fmt.Errorf("it has changed since version %s: try again", version)
		return apierrors.NewConflict(d.kind.GroupResource(), d.key.Name, changed)
	}
	return nil
}

// isDeclarable reports whether a commit can express the write. One cannot delete or patch what controllers have made.
// Nodes are different: a manifest may add to them.
func (d *dryRun) isDeclarable(view *state.Snapshot) bool {
	_, declared := declarationOf(view, d.kind, d.key)
	if d.r.Method == http.MethodDelete {
		return declared
	}
	return declared || d.r.Method != http.MethodPatch || d.isApply() || d.kind.Keep != nil
}

// declarationOf returns the manifest in force for an object.
func declarationOf(view *state.Snapshot, kind object.Kind, key state.Key) ([]byte, bool) {
	if isAutoscalerV1(kind) {
		return autoscalerV1Declaration(view, key)
	}
	key.Name = object.SourceName(kind, key.Name)
	source, ok := state.Get[*object.Source](view, key)
	if !ok {
		return nil, false
	}
	return ManifestOf(source), true
}

// ManifestOf returns the manifest that a Source records. That of a custom object includes its schema's defaults.
func ManifestOf(source *object.Source) []byte {
	if source.Spec.Kind != object.KindFor[*object.CustomObject]().Kind {
		return source.Spec.Declared
	}
	var stored object.CustomObject
	err := json.Unmarshal(source.Spec.Declared, &stored)
	manifest, encodeErr := json.Marshal(stored.Unwrap())
	if err = errors.Join(err, encodeErr); err != nil {
		panic(fmt.Sprintf("api: Source %s is not JSON: %v", source.Name, err)) // the loader has encoded it
	}
	return manifest
}

// request returns the question for Config.DryRun. t says what the caller may read.
func (d *dryRun) request(t *ticket, view *state.Snapshot, manifest []byte) DryRunRequest {
	return DryRunRequest{
		View:       view,
		Kind:       d.kind,
		Key:        d.key,
		Manifest:   manifest,
		MayReadAll: t.may(everything),
		MayList: func(kind object.Kind, namespace string) bool {
			return t.may(Access{Verb: "list", Group: kind.Group, Resource: kind.Resource, Namespace: namespace})
		},
	}
}

// answer sends the result of a dry run in the form that Kubernetes would.
func (d *dryRun) answer(w http.ResponseWriter, view *state.Snapshot, result DryRunResult) error {
	if len(result.Problems) > 0 {
		return d.rejection(result.Problems)
	}
	for _, text := range result.Warnings[:min(len(result.Warnings), maxWarnings)] {
		if header, err := utilnet.NewWarningHeader(299, "", object.OneLine(text)); err == nil {
			w.Header().Add("Warning", header)
		}
	}
	if d.r.Method == http.MethodDelete {
		done := metav1.Status{TypeMeta: metav1.TypeMeta{Kind: "Status", APIVersion: "v1"}, Status: metav1.StatusSuccess}
		writeJSON(w, http.StatusOK, done)
		return nil
	}
	code := http.StatusOK
	if _, exists := state.GetKind(view, d.kind, d.key); !exists {
		code = http.StatusCreated
	}
	if isAutoscalerV1(d.form) {
		result.Object = toAutoscalerV1(result.Object)
	}
	writeJSON(w, code, withLastApplied(d.r, view, d.form, visible(d.kind, result.Object)))
	return nil
}

// rejection returns problems as a Status. Their positions are left out, because kubectl has reformatted the manifest.
func (d *dryRun) rejection(problems []object.Problem) error {
	details := &metav1.StatusDetails{Group: d.kind.Group, Kind: d.kind.Kind, Name: d.key.Name}
	var lines []string
	for _, p := range problems {
		cause := metav1.StatusCause{Type: metav1.CauseTypeFieldValueInvalid, Field: p.Field, Message: p.Message}
		if p.Object != "" && p.Object != d.kind.Kind+" "+d.key.String() {
			cause.Message += " (" + p.Object + ")"
		}
		details.Causes = append(details.Causes, cause)
		lines = append(lines, strings.TrimPrefix(cause.Field+": "+cause.Message, ": "))
	}
	return &apierrors.StatusError{ErrStatus: metav1.Status{
		Status:  metav1.StatusFailure,
		Code:    http.StatusUnprocessableEntity,
		Reason:  metav1.StatusReasonInvalid,
		Message: fmt.Sprintf("%s %q is invalid: %s", d.kind.Kind, d.key.Name, strings.Join(lines, "; ")),
		Details: details,
	}}
}

func isDiff(r *http.Request) bool { return r.Header.Get("Kubectl-Command") == "kubectl diff" }

// withLastApplied returns an object for `kubectl diff` with its declaration as the last applied configuration. Without
// that, kubectl would not notice the fields that a manifest drops. Other clients, and Secrets, get no annotation.
func withLastApplied(r *http.Request, view *state.Snapshot, kind object.Kind, obj object.Object) object.Object {
	if !isDiff(r) || kind.Redact != nil {
		return obj
	}
	declared, ok := declarationOf(view, kind, state.KeyOf(obj))
	if !ok {
		return obj
	}
	annotations := map[string]string{}
	maps.Copy(annotations, obj.GetAnnotations())
	annotations[corev1.LastAppliedConfigAnnotation] = string(declared)
	obj = object.Shallow(obj)
	obj.SetAnnotations(annotations)
	return obj
}

// lookUp returns the object that a request names, or nil. `kubectl diff` gets it in the same form as the result of its
// dry run, so that heartbeats do not show as differences.
func (a *API) lookUp(view *state.Snapshot, q request) object.Object {
	if a.DryRun == nil || !isDiff(q.r) || !q.kind.Declarable {
		obj := a.sourceOf(q.kind).get(view, q.key)
		if obj != nil && isAutoscalerV1(q.kind) {
			return withLastApplied(q.r, view, q.kind, obj)
		}
		return obj
	}
	if obj, ok := state.GetKind(view, q.kind, q.key); ok {
		return withLastApplied(q.r, view, q.kind, obj)
	}
	return nil
}
