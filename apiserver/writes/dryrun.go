package writes

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	utilnet "k8s.io/apimachinery/pkg/util/net"

	"github.com/mainstay-cluster/mainstay/apiserver/auth"
	"github.com/mainstay-cluster/mainstay/apiserver/catalog"
	"github.com/mainstay-cluster/mainstay/apiserver/provenance"
	"github.com/mainstay-cluster/mainstay/apiserver/request"
	"github.com/mainstay-cluster/mainstay/apiserver/resources"
	"github.com/mainstay-cluster/mainstay/apiserver/respond"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/state"
)

const (
	// maxDryRunBytes limits the body of a dry run. The value is kube-apiserver's for any write.
	maxDryRunBytes = 3 << 20
	// maxWarnings limits the Warning headers of one response.
	maxWarnings = 10
)

// DryRunRequest asks what would happen if a commit changed or removed the manifest of one object.
type DryRunRequest struct {
	View     *state.Snapshot
	Kind     object.Kind
	Key      state.Key
	Manifest []byte // JSON; nil if the commit removes the manifest
	// MayReadAll and MayList say what the caller may read. The result must not depend on any other object.
	MayReadAll bool
	MayList    func(kind object.Kind, namespace string) bool
}

// DryRunResult is the response to a DryRunRequest.
type DryRunResult struct {
	Object   object.Object    // as it would be after the commit; nil if there are problems, or for a removal
	Problems []object.Problem // why the commit would be rejected
	Warnings []string
	// Encrypted lists the fields of Object that the response must hide.
	Encrypted []object.EncryptedField
}

// dryRun is a write with dryRun=All.
type dryRun struct {
	r           *http.Request
	kind        object.Kind
	requestKind object.Kind // the kind of the body and the response; it differs from kind only for autoscaling/v1
	key         state.Key
	body        []byte
	view        *state.Snapshot // what the result is computed from; set by runDryRun
}

// errNotDeclarable means that no commit can express the write of a dry run.
var errNotDeclarable = errors.New("no commit can express this write")

// Serve handles a request that would change something. It evaluates a dry run if a commit could make the same change.
// It rejects every other request.
func (h *Handler) Serve(w http.ResponseWriter, r *http.Request, access auth.Access) error {
	d, err := h.parseDryRun(r)
	if err != nil {
		return err
	}
	if d == nil {
		return h.reject(r, access)
	}
	payload, err := d.decodeBody()
	if err != nil {
		return err
	}
	if err := h.Authz.Authorize(d.r, auth.AccessToGet(d.kind, d.key.Namespace, d.key.Name)); err != nil {
		return err
	}
	var result DryRunResult
	err = h.dryRuns.run(r.Context(), func(ctx context.Context) (err error) {
		result, err = h.runDryRun(ctx, d, payload)
		return err
	})
	if errors.Is(err, errNotDeclarable) {
		return h.reject(r, access)
	}
	if err != nil {
		return err
	}
	result.Object = auth.AuthzOf(d.r).RedactOutput(result.Object)
	return d.writeResult(w, result)
}

// runDryRun returns the result of the equivalent commit.
func (h *Handler) runDryRun(ctx context.Context, d *dryRun, payload jsonMap) (result DryRunResult, err error) {
	if err := h.Replica.CheckReady(); err != nil {
		return result, err
	}
	if d.view, err = h.Replica.Consistent(ctx); err != nil {
		return result, err
	}
	if err := d.checkLive(payload); err != nil {
		return result, err
	}
	if !d.isDeclarable() {
		return result, errNotDeclarable
	}
	manifest, err := d.manifest(payload)
	if err != nil {
		return result, err
	}
	authz := auth.AuthzOf(d.r)
	result, err = h.DryRun(ctx, DryRunRequest{
		View:       d.view,
		Kind:       d.kind,
		Key:        d.key,
		Manifest:   manifest,
		MayReadAll: authz.Allows(auth.ListEverything),
		MayList: func(kind object.Kind, namespace string) bool {
			return authz.Allows(auth.AccessToList(kind, namespace))
		},
	})
	if d.kind.Redact == nil {
		result.Problems = withUnknownFieldNames(result.Problems, manifest)
	}
	return result, err
}

// withUnknownFieldNames adds the names of unknown fields to their problems. The loader gives only their positions, in
// case a name is a misplaced password. But the caller has sent the name, and cannot see the manifest that has it.
func withUnknownFieldNames(problems []object.Problem, manifest []byte) []object.Problem {
	isUnknown := func(p object.Problem) bool { return p.Code == object.CodeUnknownField }
	if !slices.ContainsFunc(problems, isUnknown) {
		return problems
	}
	names := map[yamltree.Position]string{}
	for _, document := range yamltree.ParseJSON(manifest, &yamltree.Problems{}) {
		addKeys(names, document)
	}
	problems = slices.Clone(problems) // the loader's cache may hold them
	for i, p := range problems {
		name, ok := names[yamltree.PositionOf(p)]
		if ok && isUnknown(p) && !strings.HasSuffix("."+p.Field, "."+name) {
			problems[i].Field = strings.TrimPrefix(p.Field+"."+display.Shorten(name), ".")
		}
	}
	return problems
}

func addKeys(names map[yamltree.Position]string, v *yamltree.Value) {
	for _, key := range v.Keys {
		names[key.Position] = key.Name
	}
	for _, item := range v.Items {
		addKeys(names, item)
	}
}

// parseDryRun returns nil unless r is a dry run for one object of a kind that Git can declare.
func (h *Handler) parseDryRun(r *http.Request) (*dryRun, error) {
	info, _ := request.ParsePath(r.URL.Path) // other paths name no kind
	requestKind, ok := info.Kind(catalog.Readable(h.Store))
	kind := catalog.StoredAs(requestKind)
	modes := r.URL.Query()["dryRun"]
	switch {
	case h.DryRun == nil, !ok, !kind.Declarable, info.Subresource != "", kind.Namespaced != info.Namespaced:
		return nil, nil
	case auth.MethodVerbs[r.Method] == "", (r.Method == http.MethodPost) != (info.Key.Name == ""):
		return nil, nil
	case modes == nil && r.Method != http.MethodDelete:
		return nil, nil
	}
	body, err := io.ReadAll(http.MaxBytesReader(nil, r.Body, maxDryRunBytes))
	if err != nil {
		return nil, fmt.Errorf("read the request: %w", err)
	}
	d := &dryRun{
		r:           r,
		kind:        kind,
		requestKind: requestKind,
		key:         info.Key,
		body:        body,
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

// checkLive returns the error with which Kubernetes would reject the write because of the live object.
func (d *dryRun) checkLive(payload jsonMap) error {
	live, exists := state.GetKind(d.view, d.kind, d.key)
	version, _ := metadataIn(payload)["resourceVersion"].(string)
	switch {
	case d.r.Method == http.MethodPost && exists:
		return apierrors.NewAlreadyExists(d.kind.GroupResource(), d.key.Name)
	case d.r.Method != http.MethodPost && !exists && !d.isApply():
		return apierrors.NewNotFound(d.kind.GroupResource(), d.key.Name)
	case exists && version != "" && version != live.GetResourceVersion():
		changed := fmt.Errorf("the object has changed since version %s: try again", version)
		return apierrors.NewConflict(d.kind.GroupResource(), d.key.Name, changed)
	}
	return nil
}

// isDeclarable reports whether a commit can express the write. A commit cannot delete or patch objects that controllers
// have created. Nodes are an exception: a manifest may add fields to an existing Node.
func (d *dryRun) isDeclarable() bool {
	_, declared := provenance.ActiveManifest(d.view, d.kind, d.key)
	if d.r.Method == http.MethodDelete {
		return declared
	}
	return declared || d.r.Method != http.MethodPatch || d.isApply() || d.kind.Keep != nil
}

// writeResult sends the result of a dry run in the form that Kubernetes would.
func (d *dryRun) writeResult(w http.ResponseWriter, result DryRunResult) error {
	if len(result.Problems) > 0 {
		return d.invalidError(result.Problems)
	}
	for _, text := range result.Warnings[:min(len(result.Warnings), maxWarnings)] {
		if header, err := utilnet.NewWarningHeader(299, "", display.OneLine(text)); err == nil {
			w.Header().Add("Warning", header)
		}
	}
	if d.r.Method == http.MethodDelete {
		status := metav1.Status{
			TypeMeta: metav1.TypeMeta{Kind: "Status", APIVersion: "v1"},
			Status:   metav1.StatusSuccess,
		}
		respond.JSON(w, http.StatusOK, status)
		return nil
	}
	code := http.StatusOK
	if _, exists := state.GetKind(d.view, d.kind, d.key); !exists {
		code = http.StatusCreated
	}
	recorded := provenance.EncryptedFields(d.view, d.kind, d.key)
	shown := plan.Hide(auth.Redact(d.kind, result.Object), result.Encrypted, recorded)
	if catalog.IsAutoscalerV1(d.requestKind) {
		shown = catalog.ToAutoscalerV1(shown)
	}
	respond.JSON(w, code, resources.WithLastApplied(d.r, d.view, d.requestKind, shown))
	return nil
}

// invalidError returns problems as a Status. Their positions are omitted, because kubectl has reformatted the manifest.
func (d *dryRun) invalidError(problems []object.Problem) error {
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
	message := fmt.Sprintf("%s %q is invalid: %s", d.kind.Kind, d.key.Name, strings.Join(lines, "; "))
	err := respond.Error(http.StatusUnprocessableEntity, metav1.StatusReasonInvalid, message)
	err.ErrStatus.Details = details
	return err
}
