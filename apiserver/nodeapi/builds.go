package nodeapi

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/mainstay-cluster/mainstay/apiserver/auth"
	"github.com/mainstay-cluster/mainstay/cluster/admission"
	"github.com/mainstay-cluster/mainstay/cluster/builds"
	"github.com/mainstay-cluster/mainstay/cluster/netpolicy"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/redact"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// maxDigestBytes has room for SHA-512.
const maxDigestBytes = 140

func refOfBuild(b *object.Build) nodeproto.BuildRef {
	return nodeproto.BuildRef{Namespace: b.Namespace, Name: b.Name, UID: b.UID, Attempt: b.Spec.Attempt}
}

// runningBuild returns the Build of a request if its node must run that attempt, and otherwise nil.
func runningBuild(view state.Reader, req nodeproto.BuildRequest) *object.Build {
	b, ok := state.Get[*object.Build](view, state.Key{Namespace: req.Build.Namespace, Name: req.Build.Name})
	if !ok || refOfBuild(b) != req.Build || b.Spec.Node != req.Node || b.Status.Phase != object.BuildRunning {
		return nil
	}
	return b
}

// ownBuild returns the Build that the caller runs. Another node's Build gets the same error as none.
func (h *Handler) ownBuild(
	ctx context.Context, id auth.Identity, req nodeproto.BuildRequest,
) (state.Reader, *object.Build, error) {
	if err := checkOwnNode(id, req.Node); err != nil {
		return nil, nil, err
	}
	view, err := h.Replica.Consistent(ctx)
	if err != nil {
		return nil, nil, err
	}
	b := runningBuild(view, req)
	if b == nil {
		resource := object.GroupVersion.WithResource("builds").GroupResource()
		return nil, nil, apierrors.NewNotFound(resource, req.Build.Name)
	}
	return view, b, nil
}

// buildDetails returns what the builder needs besides the context.
func (h *Handler) buildDetails(
	ctx context.Context, id auth.Identity, req nodeproto.BuildRequest,
) (*nodeproto.BuildResponse, error) {
	view, b, err := h.ownBuild(ctx, id, req)
	if err != nil {
		return nil, err
	}
	resp := &nodeproto.BuildResponse{Spec: b.Spec, PullSecrets: pullSecretsOfBuild(view, b)}
	resp.InternetOnly = object.SettingsOf(b).Untrusted
	resp.Untrusted = builds.IsUntrusted(view, b)
	if field, cluster := object.SettingsOf(b).LimitsField, tables.Cluster(view); field != "" && cluster != nil {
		memory, disk := cluster.Spec.MemoryIn(b.Namespace), cluster.Spec.VolumeSizeIn(b.Namespace)
		resp.Limits = &nodeproto.BuildLimits{Memory: memory.Value(), Disk: disk.Value(), Field: field}
	}
	resp.ClusterRanges, err = blockedRanges(view, b)
	if err != nil {
		return nil, err
	}
	resp.Secrets, err = secretsOfBuild(view, b)
	return resp, err
}

// blockedRanges returns the cluster's addresses that a build must not reach. A node cannot tell the steps of parallel
// builds apart, so the restriction for followed repositories applies to every build of their cluster.
func blockedRanges(view state.Reader, b *object.Build) ([]netip.Prefix, error) {
	cluster := tables.Cluster(view)
	followsRepositories := cluster != nil && len(cluster.Status.Followed) > 0
	internetOnly := object.SettingsOf(b).Untrusted
	if !followsRepositories && !internetOnly {
		return nil, nil
	}
	pods, err := netip.ParsePrefix(object.PodCIDR(cluster))
	if err != nil {
		return nil, err
	}
	services, err := object.ServiceRange(cluster)
	if err != nil {
		return nil, err
	}
	if !internetOnly {
		return []netip.Prefix{pods, services}, nil
	}
	ranges := append(netpolicy.PublicNodePrefixes(view), pods, services)
	for svc := range state.List[*corev1.Service](view, "") {
		for _, text := range svc.Spec.ExternalIPs {
			if ip, err := netip.ParseAddr(text); err == nil {
				ranges = append(ranges, netip.PrefixFrom(ip, ip.BitLen()))
			}
		}
	}
	return ranges, nil
}

// secretsOfBuild returns the values that exist by their IDs, and an error if one is missing.
func secretsOfBuild(view state.Reader, b *object.Build) (values map[string][]byte, err error) {
	values = map[string][]byte{}
	for _, ref := range b.Spec.Inputs.Secrets {
		var data map[string][]byte
		if secret, ok := state.Get[*corev1.Secret](view, state.Key{Namespace: b.Namespace, Name: ref.SecretName}); ok {
			data = secret.Data
		}
		value, ok := data[ref.Key]
		if !ok {
			const format = "the build's secret %s needs the key %s of Secret %s, which does not exist"
			err = apierrors.NewBadRequest(fmt.Sprintf(format, ref.ID, ref.Key, ref.SecretName))
			continue
		}
		values[ref.ID] = value
	}
	return values, err
}

func pullSecretsOfBuild(view state.Reader, b *object.Build) (secrets []corev1.Secret) {
	asPod := &corev1.PodSpec{ImagePullSecrets: b.Spec.Inputs.ImagePullSecrets}
	for _, ref := range admission.PullSecrets(view, b.Namespace, asPod) {
		if secret, ok := state.Get[*corev1.Secret](view, state.Key{Namespace: b.Namespace, Name: ref.Name}); ok {
			secrets = append(secrets, *secret)
		}
	}
	return secrets
}

// reportBuild writes the progress or the result of the node's build. It ignores a report that comes too late.
func (h *Handler) reportBuild(ctx context.Context, id auth.Identity, req nodeproto.BuildReport) error {
	if err := checkOwnNode(id, req.Node); err != nil {
		return err
	}
	return h.Store.Mutate(ctx, func(tx *state.Txn) {
		b := runningBuild(tx, req.BuildRequest)
		if b == nil {
			return
		}
		values, _ := secretsOfBuild(tx, b) // the node has got no value that is missing
		hide := redact.ForBuild(values, b.Spec.Inputs.Args)
		reported := *b
		reported.Status.Steps = cleanSteps(req.Steps, hide)
		switch {
		case req.Failure != nil:
			failure := cleanFailure(*req.Failure, hide)
			failure.RegistryUnavailable = req.Failure.RegistryUnavailable && tables.Level(tx) >= object.OverlapLevel
			if failure.Line > 0 {
				failure.File = cmp.Or(b.Spec.Inputs.Resolved.Context.DockerfilePath, "inline Dockerfile")
			}
			builds.Fail(&reported.Status, failure, time.Now())
		case req.Digest != "":
			builds.Succeed(&reported.Status, cleanText(req.Digest, maxDigestBytes), time.Now())
		}
		tx.SetStatus(&reported)
		if tx.Writes() > 0 {
			tx.Require(b)
		}
	})
}

// cleanSteps returns reported steps that are bounded in size, printable, and free of secret values.
func cleanSteps(reported []object.BuildStep, hide func(string) string) (steps []object.BuildStep) {
	for _, step := range reported[max(0, len(reported)-object.MaxBuildSteps):] {
		step.Name = cleanText(hide(step.Name), object.MaxBuildStepBytes)
		steps = append(steps, step)
	}
	return steps
}

// cleanFailure is like cleanSteps for a failure. The node has hidden the secrets already, before it cut the output.
func cleanFailure(reported object.BuildFailure, hide func(string) string) object.BuildFailure {
	message := cleanText(hide(reported.Message), object.MaxBuildMessageBytes)
	var lines []string
	for line := range strings.Lines(hide(reported.Output)) {
		lines = append(lines, display.OneLine(strings.TrimRight(line, "\r\n")))
	}
	output := strings.Join(lines, "\n")
	return object.BuildFailure{
		Message:     cmp.Or(message, "the node gave no reason"),
		Line:        max(reported.Line, 0),
		Output:      strings.ToValidUTF8(output[max(0, len(output)-object.MaxBuildOutputBytes):], ""),
		Interrupted: reported.Interrupted,
	}
}
