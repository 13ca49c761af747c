package nodeproto

import (
	"context"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// Paths of the endpoints for builds and built images.
const (
	PathBuild        = "/mainstay/v1/node/build"
	PathBuildContext = "/mainstay/v1/node/build-context"
	PathBuildReport  = "/mainstay/v1/node/build-report"
	PathImageSources = "/mainstay/v1/node/image-sources"
	PathImageAccess  = "/mainstay/v1/node/image-access"
)

// PathBuildLogs is the path prefix on an agent from which servers read the output of a Build's newest attempt on that
// node, as plain text: GET PathBuildLogs{Build UID}. With follow=true, the response lasts until the attempt ends. The
// agent responds with 404 if it does not have the output.
const PathBuildLogs = "/mainstay/v1/build-logs/"

const (
	// BuildReportInterval is the least time between two reports of a build's steps, because each is written to the Raft
	// log. A result is reported immediately.
	BuildReportInterval = time.Second
	// ContextChunkBytes is the most that one response at PathBuildContext holds.
	ContextChunkBytes = 1 << 20
	// contextTimeout bounds the request for one chunk. A new leader may have to fetch the commit first.
	contextTimeout = time.Minute
	// contextPatience is how long a context's reader waits for a leader.
	contextPatience = 2 * time.Minute
	// contextRetryInterval is the pause between its requests meanwhile.
	contextRetryInterval = time.Second
)

// FeatureParallelBuilds is in a Node's status.declaredFeatures if its agent reads BuildWork.AlsoRun.
const FeatureParallelBuilds = "ParallelBuilds"

// FeatureBuildFirewall is in a Node's status.declaredFeatures if its agent restricts untrusted builds.
const FeatureBuildFirewall = "BuildFirewall"

// BuildRef identifies one attempt of a Build.
type BuildRef struct {
	Namespace string    `json:"namespace"`
	Name      string    `json:"name"`
	UID       types.UID `json:"uid"`
	Attempt   int32     `json:"attempt"`
}

// BuildWork is what a node with object.FeatureBuilds must do about built images. The lists are sorted.
type BuildWork struct {
	// Run is the attempt that the node must run, or the zero value. The node cancels any other. An attempt stays here
	// until its result is stored, so an agent that restarts runs it again.
	Run BuildRef `json:"run,omitzero"`
	// AlsoRun has further attempts for a node with FeatureParallelBuilds. Read both with Attempts.
	AlsoRun []BuildRef `json:"alsoRun,omitempty"`
	// Keep lists the images that the node must not delete, even if its disk is short. Those that it lacks are also in
	// PodsResponse.Pull.
	Keep []string `json:"keep,omitempty"`
	// Discard lists the images that the node must delete as soon as no container uses them.
	Discard []string `json:"discard,omitempty"`
}

// Attempts returns all that the node must run.
func (w BuildWork) Attempts() []BuildRef {
	if w.Run == (BuildRef{}) {
		return nil
	}
	return append([]BuildRef{w.Run}, w.AlsoRun...)
}

// Add adds an attempt.
func (w *BuildWork) Add(attempt BuildRef) {
	if w.Run == (BuildRef{}) {
		w.Run = attempt
	} else {
		w.AlsoRun = append(w.AlsoRun, attempt)
	}
}

// Equal reports whether both ask for the same.
func (w BuildWork) Equal(other BuildWork) bool {
	return slices.Equal(w.Attempts(), other.Attempts()) &&
		slices.Equal(w.Keep, other.Keep) && slices.Equal(w.Discard, other.Discard)
}

// BuildRequest asks for the details of an attempt. The node must be its builder.
type BuildRequest struct {
	Node  string   `json:"node"`
	Build BuildRef `json:"build"`
}

// BuildResponse is what a node needs for a build, except for the context. The agent never stores or logs the secrets.
type BuildResponse struct {
	Spec         object.BuildSpec  `json:"spec"`
	Secrets      map[string][]byte `json:"secrets,omitempty"`     // by the ID that the Dockerfile mounts
	PullSecrets  []corev1.Secret   `json:"pullSecrets,omitempty"` // for base images
	InternetOnly bool              `json:"isPreview,omitempty"`
	Untrusted    bool              `json:"untrusted,omitempty"` // of a preview or a followed repository
	// ClusterRanges are addresses that the build must not reach. A preview's must not reach private ones either.
	ClusterRanges []netip.Prefix `json:"clusterRanges,omitempty"`
	// Limits is set for a build that gives way to production, such as a preview's.
	Limits *BuildLimits `json:"limits,omitempty"`
}

// BuildLimits are in bytes.
type BuildLimits struct {
	Memory int64  `json:"memory"`
	Disk   int64  `json:"disk"`  // what one step may write
	Field  string `json:"field"` // the field of the Cluster that sets them
}

// BuildContextRequest asks for the part of a context's tar that begins at Offset. The response is not JSON, but those
// bytes. An empty response is the end. Any leader can continue.
type BuildContextRequest struct {
	BuildRequest `json:"request"`
	Offset       int64 `json:"offset"`
	// Since is the digest of a context that the node has. The tar may then have only the changes: see contexttar.
	Since string `json:"since,omitempty"`
}

// BuildReport tells how far an attempt has come. It is a result if it has a Digest or a Failure. It is ignored if the
// node no longer has to run the attempt.
type BuildReport struct {
	BuildRequest `json:"request"`
	Steps        []object.BuildStep   `json:"steps,omitempty"`  // all that have started
	Digest       string               `json:"digest,omitempty"` // of the configuration of the image, which has its name
	Failure      *object.BuildFailure `json:"failure,omitempty"`
}

// ImageRequest asks about a built image.
type ImageRequest struct {
	Node  string `json:"node"`
	Image string `json:"image"`
	Peer  string `json:"peer,omitempty"` // at PathImageAccess: the node that asks Node for the image
}

// ImageSources says where a node can copy a built image from.
type ImageSources struct {
	Digest string      `json:"digest,omitempty"` // of the configuration; a copy with another digest must be refused
	Peers  []ImagePeer `json:"peers,omitempty"`  // to be tried in this order
	// Unavailable says why there are no Peers. If Building is set, that is no failure: the node asks again soon.
	Unavailable string `json:"unavailable,omitempty"`
	Building    bool   `json:"building,omitempty"`
}

// ImagePeer is a node that has an image.
type ImagePeer struct {
	Node    string `json:"node"`
	Address string `json:"address"` // host:port of its agent
}

// Build returns the details of an attempt. The error is apierrors.IsNotFound if the node no longer has to run it, and
// apierrors.IsBadRequest if the build cannot succeed, which the node then reports as its failure.
func (c *Client) Build(ctx context.Context, r BuildRequest) (BuildResponse, error) {
	return call[BuildResponse](ctx, c, PathBuild, r, requestTimeout)
}

// BuildContext writes the tar of an attempt's context to w, in constant memory. It continues where it was after a
// change of leader. Its errors are like those of Build.
func (c *Client) BuildContext(ctx context.Context, r BuildRequest, since string, w io.Writer) error {
	request := BuildContextRequest{BuildRequest: r, Since: since}
	for {
		chunk, err := c.contextChunk(ctx, request)
		if err != nil || len(chunk) == 0 {
			return err
		}
		if _, err := w.Write(chunk); err != nil {
			return fmt.Errorf("write the build's context: %w", err)
		}
		request.Offset += int64(len(chunk))
	}
}

// contextChunk retries by itself, because the caller could only start the whole build again.
func (c *Client) contextChunk(ctx context.Context, r BuildContextRequest) (rawResponse, error) {
	deadline := time.Now().Add(contextPatience)
	for {
		chunk, err := call[rawResponse](ctx, c, PathBuildContext, r, contextTimeout)
		if err == nil || !shouldFailOver(err) || time.Now().After(deadline) {
			return chunk, err
		}
		select {
		case <-time.After(contextRetryInterval):
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

// ReportBuild returns when the report is stored durably.
func (c *Client) ReportBuild(ctx context.Context, r BuildReport) error {
	_, err := call[struct{}](ctx, c, PathBuildReport, r, requestTimeout)
	return err
}

// ImageSources returns the nodes that have an image. The error is apierrors.IsForbidden unless the node needs it.
func (c *Client) ImageSources(ctx context.Context, r ImageRequest) (ImageSources, error) {
	return call[ImageSources](ctx, c, PathImageSources, r, requestTimeout)
}

// ImageAccess returns nil if r.Peer needs the image, and may copy it. Otherwise the error is apierrors.IsForbidden.
func (c *Client) ImageAccess(ctx context.Context, r ImageRequest) error {
	_, err := call[struct{}](ctx, c, PathImageAccess, r, requestTimeout)
	return err
}
