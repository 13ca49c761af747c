package writes

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/apiserver/auth"
	"github.com/mainstay-cluster/mainstay/apiserver/catalog"
	"github.com/mainstay-cluster/mainstay/apiserver/provenance"
	"github.com/mainstay-cluster/mainstay/apiserver/request"
	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// maxRejectedBodyBytes limits how much of a rejected request is read. kubectl's own patches have a few hundred bytes.
const maxRejectedBodyBytes = 64 << 10

// shortHashLength is the length of an abbreviated commit hash that is unique in any repository.
const shortHashLength = 12

// rejectedWrite is what a rejected request was meant to do, as far as it can be recognised. The error then tells users
// who know kubectl what to write in Git instead.
type rejectedWrite struct {
	command string // kubectl's command, such as "rollout restart"; "" for other clients
	method  string
	patch   patchFields // empty unless the request changes single fields

	view  *state.Snapshot
	obj   object.Object    // the target; nil if it does not exist, or is hidden from the caller
	trace provenance.Trace // of obj
}

// patchFields is the part of a patch that the error message quotes. It contains nothing that may be secret.
type patchFields struct {
	Metadata struct {
		Labels      map[string]*string `json:"labels"` // a nil value removes the label
		Annotations map[string]*string `json:"annotations"`
	} `json:"metadata"`
	Spec struct {
		Replicas      *int32           `json:"replicas"`
		Unschedulable *bool            `json:"unschedulable"`
		Taints        []map[string]any `json:"taints"`
		podImages
		Template    templateImages `json:"template"`
		JobTemplate struct {
			Spec struct {
				Template templateImages `json:"template"`
			} `json:"spec"`
		} `json:"jobTemplate"`
	} `json:"spec"`
}

// parseRejectedWrite does not read the patch.
func parseRejectedWrite(r *http.Request, view *state.Snapshot) rejectedWrite {
	command := strings.TrimPrefix(r.Header.Get("Kubectl-Command"), "kubectl ")
	write := rejectedWrite{command: command, method: r.Method, view: view}
	info, _ := request.ParsePath(r.URL.Path) // other paths name no kind
	kinds := slices.Concat(object.Kinds(), state.CustomKinds(view), []object.Kind{catalog.AutoscalerV1Kind})
	kind, ok := info.Kind(kinds)
	kind = catalog.StoredAs(kind)
	if !ok || info.Key.Name == "" || !state.HasKind(view, kind) {
		return write
	}
	if obj, exists := state.GetKind(view, kind, info.Key); exists {
		visibility := auth.VisibilityFor(r, object.KindOf(obj), readAccessFor(auth.AccessOf(r)))
		if visibility.Apply(obj) != nil {
			write.obj, write.trace = obj, provenance.TraceOf(view, obj)
		}
	}
	return write
}

func readPatch(r *http.Request, info request.Info) (patch patchFields) {
	if r.Method != http.MethodPatch && info.Subresource != "scale" || r.Body == nil {
		return patch
	}
	body, err := io.ReadAll(io.LimitReader(r.Body, maxRejectedBodyBytes))
	if err != nil || json.Unmarshal(body, &patch) != nil {
		return patchFields{} // unreadable or truncated, so the error does not mention it
	}
	return patch
}

// advice returns what to write in the object's manifest.
func (write rejectedWrite) advice() string {
	obj, t := write.obj, write.trace
	if obj == nil {
		return write.adviceForNew()
	}
	_, isNode := obj.(*corev1.Node)
	isTopLevel := len(t.Chain) == 1 // declared in Git, not created from a template
	switch {
	case write.command == "delete" && isNode:
		return "To remove a node permanently, run `mainstay cleanup` on it; " +
			"`kubectl drain` shows how to drain it first"
	case !t.IsDeclared():
		return ""
	case write.command == "rollout undo":
		hash := t.Commit[:min(len(t.Commit), shortHashLength)]
		return "To roll back the commit that last changed it: git revert " + hash
	case write.command == "rollout restart", write.command == "delete" && !isTopLevel:
		return restartAdvice(t)
	case composeview.PartOf(obj) != nil:
		return write.composeAdvice(t)
	case write.command == "rollout pause":
		return "Set spec.paused: true in that file"
	case write.command == "rollout resume":
		return "Remove spec.paused from that file"
	case write.command == "delete":
		return "Remove the manifest from that file"
	case object.KindOf(obj).Redact != nil:
		return "" // the change may contain secret values
	}
	return strings.Join(write.fieldAdvice(t), "\n")
}

// composeAdvice is for an object of a Compose project, whose file has no fields of Kubernetes.
func (write rejectedWrite) composeAdvice(t provenance.Trace) string {
	if n := write.patch.Spec.Replicas; n != nil {
		return fmt.Sprintf("Set deploy.replicas: %d for the service", *n)
	}
	return write.imageAdvice(t)
}

// adviceForNew returns the advice for commands that create objects, from arguments or from files.
func (write rejectedWrite) adviceForNew() string {
	command, kind, _ := strings.Cut(write.command, " ")
	switch {
	case write.command == "create job":
		return "To run a CronJob now: `mainstay run cronjob/NAME` edits its manifest\n" +
			"For a new Job, `kubectl create job … --dry-run=client -o yaml` prints the manifest to commit"
	case slices.Contains([]string{"run", "expose", "autoscale"}, command), command == "create" && kind != "":
		return fmt.Sprintf("`kubectl %s … --dry-run=client -o yaml` prints the manifest to commit", write.command)
	case slices.Contains([]string{"apply", "create", "replace", "diff"}, command):
		return "Commit the file there instead; `mainstay plan` shows what that would change"
	}
	return ""
}

// fieldAdvice lists the fields to write in the manifest. For an object created from a template, labels and annotations
// belong in the template.
func (write rejectedWrite) fieldAdvice(t provenance.Trace) (lines []string) {
	if n := write.patch.Spec.Replicas; n != nil {
		lines = append(lines, fmt.Sprintf("Set spec.replicas: %d in that file", *n))
	}
	if advice := write.imageAdvice(t); advice != "" {
		lines = append(lines, advice)
	}
	field := "metadata"
	if len(t.Chain) > 1 {
		field = "spec.template.metadata"
	}
	lines = append(lines, mapAdvice(write.patch.Metadata.Labels, field+".labels")...)
	return append(lines, mapAdvice(write.patch.Metadata.Annotations, field+".annotations")...)
}

func mapAdvice(values map[string]*string, field string) (lines []string) {
	for _, key := range slices.Sorted(maps.Keys(values)) {
		switch value := values[key]; {
		case strings.HasPrefix(key, "kubectl.kubernetes.io/"): // kubectl's own, may contain the whole object
		case value == nil:
			lines = append(lines, fmt.Sprintf("Remove %s from %s in that file", display.Printable(key), field))
		default:
			lines = append(lines,
				fmt.Sprintf("Set %s: %q under %s in that file", display.Printable(key), *value, field))
		}
	}
	return lines
}
