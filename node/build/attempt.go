package build

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

const (
	// deadline ends a build that hangs, since others may be waiting for the node.
	deadline = time.Hour
	// pressureInterval is how often the node is measured during a build. The eviction manager measures less often.
	pressureInterval = 500 * time.Millisecond
	// pressurePatience is how long a build waits for a shortage to end, before another node may try.
	pressurePatience = time.Minute
)

// retryBackoff delays the calls to the leader after an error.
var retryBackoff = backoff.Exponential{First: 250 * time.Millisecond, Max: 5 * time.Second}

var (
	errDeadline = &runtime.BuildError{Message: "the build took longer than an hour"}
	errTrigger  = &runtime.BuildError{Message: "the base image copies files with ONBUILD: " +
		"add the comment `# ONBUILD` to the Dockerfile, so that the build gets the whole context"}
)

// attempt is one attempt of a Build on this node.
type attempt struct {
	*Runner
	agent   Agent
	request nodeproto.BuildRequest
	log     *slog.Logger
	cancel  context.CancelCauseFunc

	isBuilding bool          // the engine is at work; guarded by the Runner's mu
	yield      chan string   // takes the reason why the build must give way
	built      chan struct{} // closed when the engine is no longer at work
}

// run builds and reports the result. It reports nothing once ctx has ended: an agent that restarts builds again.
func (a *attempt) run(ctx context.Context) {
	start := time.Now()
	var details nodeproto.BuildResponse
	err := a.retry(ctx, func() (err error) {
		details, err = a.cfg.Servers.Build(ctx, a.request)
		return err
	})
	if ctx.Err() != nil {
		return
	}
	out := newOutput(a.cfg.Logs.Create(a.request.Build.UID), details.Secrets, details.Spec.Inputs.Args)
	report := nodeproto.BuildReport{BuildRequest: a.request}
	if err == nil {
		report.Digest, err = a.build(ctx, &details, out)
	}
	report.Failure = out.finish(failureOf(err))
	report.Steps = out.currentSteps()
	took := time.Since(start).Round(time.Millisecond)
	switch {
	case ctx.Err() != nil:
		a.log.Info("build cancelled", "took", took)
		return
	case report.Failure != nil:
		a.log.Warn("build failed", "err", report.Failure.Message, "took", took)
	default:
		a.log.Info("image built", "image", details.Spec.Image, "took", took)
	}
	if err := a.retry(ctx, func() error { return a.reportResult(ctx, report) }); err != nil && ctx.Err() == nil {
		a.log.Warn("the server has refused the result of a build", "err", err)
	}
}

// retry calls the leader until it accepts or refuses the call, or ctx ends. If the leader does not know the
// attempt, the next poll cancels it.
func (a *attempt) retry(ctx context.Context, call func() error) error {
	for delay := retryBackoff.First; ; delay = retryBackoff.Next(delay) {
		err := call()
		if err == nil || apierrors.IsBadRequest(err) || !backoff.Sleep(ctx, delay) {
			return err
		}
		a.log.Debug("cannot reach the leader", "err", err)
	}
}

func (a *attempt) reportResult(ctx context.Context, report nodeproto.BuildReport) error {
	if report.Failure == nil {
		if err := a.agent.ReportImages(ctx); err != nil {
			return err
		}
	}
	return a.cfg.Servers.ReportBuild(ctx, report)
}

// failureOf returns the failure that an error of a build means, or nil. Only bad inputs fail a commit immediately.
func failureOf(err error) *object.BuildFailure {
	if err == nil {
		return nil
	}
	if failed, ok := errors.AsType[*runtime.BuildError](err); ok {
		return &object.BuildFailure{
			Message:             failed.Message,
			Line:                int32(failed.Line),
			Interrupted:         failed.RegistryUnavailable,
			RegistryUnavailable: failed.RegistryUnavailable,
		}
	}
	if refused, ok := errors.AsType[*apierrors.StatusError](err); ok && apierrors.IsBadRequest(err) {
		return &object.BuildFailure{Message: refused.Error()}
	}
	return &object.BuildFailure{Message: err.Error(), Interrupted: true}
}

// build runs the build on the engine, and reports its steps meanwhile.
func (a *attempt) build(ctx context.Context, details *nodeproto.BuildResponse, out *output) (string, error) {
	if err := a.awaitRoom(ctx); err != nil {
		return "", err
	}
	var helpers sync.WaitGroup
	defer helpers.Wait()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer time.AfterFunc(deadline, func() { cancel(errDeadline) }).Stop()
	config := buildConfig(details)
	if len(details.ClusterRanges) > 0 {
		config.Firewall = &runtime.BuildFirewall{
			Proxies:       proxyAddresses(ctx, os.Getenv),
			ClusterRanges: details.ClusterRanges,
			InternetOnly:  details.InternetOnly,
		}
	}
	config.Series = a.request.Build.Namespace + "/" + details.Spec.ImageBuild
	config.MemoryLimit = a.cfg.Eviction.BuildMemory(a.cfg.Runtime.Available())
	config.Context = func(ctx context.Context, since string, w io.Writer) error {
		return a.cfg.Servers.BuildContext(ctx, a.request, since, w)
	}
	config.Progress = func(p runtime.BuildProgress) {
		if p.IsTrigger && details.Spec.Inputs.Resolved.Context.Narrowed {
			cancel(errTrigger)
		}
		out.add(p)
	}
	a.setBuilding(true)
	defer close(a.built)
	defer a.setBuilding(false)
	helpers.Go(func() { a.reportSteps(ctx, out) })
	helpers.Go(func() { cancel(a.awaitShortage(ctx)) })
	digest, err := a.cfg.Runtime.Build(ctx, config)
	if err == nil {
		a.addImage(config.Image, digest)
	} else if ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	return digest, err
}

func (a *attempt) setBuilding(isBuilding bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.isBuilding = isBuilding
}

func buildConfig(details *nodeproto.BuildResponse) runtime.BuildConfig {
	inputs := &details.Spec.Inputs
	return runtime.BuildConfig{
		Image:         details.Spec.Image,
		Dockerfile:    inputs.Resolved.Context.ArchiveDockerfile,
		Dir:           inputs.Resolved.Context.ArchiveDir,
		ContextDigest: inputs.Resolved.Context.Digest,
		Target:        inputs.Target,
		Args:          argumentsOf(&details.Spec, os.Getenv),
		Labels:        inputs.Labels,
		NoNetwork:     inputs.Network == object.BuildNetworkNone,
		Untrusted:     details.Untrusted,
		Limits:        (*runtime.BuildLimits)(details.Limits),
		NoCache:       inputs.NoCache,
		Pull:          inputs.Pull,
		Secrets:       details.Secrets,
		SecretsDigest: inputs.Resolved.SecretsDigest,
		PullSecrets:   func(context.Context) ([]corev1.Secret, error) { return details.PullSecrets, nil },
	}
}

// awaitRoom returns nil as soon as the node has room for a build.
func (a *attempt) awaitRoom(ctx context.Context) error {
	giveUpAt := time.Now().Add(pressurePatience)
	for isPruned := false; ; {
		shortage, isShort := a.cfg.Eviction.BuildShortage(a.cfg.Runtime.Available())
		switch {
		case !isShort:
			return nil
		case shortage.Signal.OnDisk() && !isPruned:
			a.pruneCache(ctx, 0)
			isPruned = true
		case !time.Now().Before(giveUpAt):
			return fmt.Errorf("node %s has no room for a build: %s", a.cfg.Node, shortage.Describe())
		case !backoff.Sleep(ctx, pressureInterval):
			return context.Cause(ctx)
		}
	}
}

// awaitShortage returns why the build must give way to the node's Pods, or nil when ctx is done.
func (a *attempt) awaitShortage(ctx context.Context) error {
	ticker := time.NewTicker(pressureInterval)
	defer ticker.Stop()
	var reason string
	for reason == "" {
		select {
		case <-ctx.Done():
			return nil
		case reason = <-a.yield:
		case <-ticker.C:
			if shortage, isShort := a.cfg.Eviction.BuildShortage(a.cfg.Runtime.Available()); isShort {
				reason = shortage.Describe()
			}
		}
	}
	return fmt.Errorf("the build was cancelled to protect the Pods of node %s: %s", a.cfg.Node, reason)
}

// reportSteps reports the steps whenever they change, until ctx is done.
func (a *attempt) reportSteps(ctx context.Context, out *output) {
	for out.stepsChanged.Wait(ctx) {
		report := nodeproto.BuildReport{BuildRequest: a.request, Steps: out.currentSteps()}
		if a.cfg.Servers.ReportBuild(ctx, report) != nil {
			out.stepsChanged.Send()
		}
		backoff.Sleep(ctx, nodeproto.BuildReportInterval)
	}
}
