package buildkit

import (
	"context"
	"crypto/rand"
	"errors"
	"io"
	"maps"
	"strings"
	"sync"
	"time"

	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// statusGrace bounds the wait for a build's last output. The engine sends it within milliseconds.
const statusGrace = 5 * time.Second

// Request describes a build from a Dockerfile.
type Request struct {
	Image   string            // the name that the engine gives the result
	Owner   string            // a word that marks the context's record in the cache; see Cache
	Options map[string]string // of the frontend dockerfile.v0, except for the context
	// Context writes the tar archive with the Dockerfile and the context.
	Context func(ctx context.Context, w io.Writer) error
	Secrets map[string][]byte // by ID
	// Login returns the credentials for a registry's host. With a token as the secret, the user is "".
	Login    func(ctx context.Context, host string) (user, secret string)
	Progress func(runtime.BuildProgress)
}

// Solve builds an image, and returns the digest of its configuration. If the context could not be written, the error
// wraps that of r.Context. Otherwise it is an *Error if the build has failed.
func (c *Client) Solve(ctx context.Context, r Request) (digest string, err error) {
	s, err := c.openSession(ctx, &r)
	if err != nil {
		return "", err
	}
	ref := rand.Text()
	status := &statusReader{progress: r.Progress}
	statusCtx, stopStatus := context.WithCancel(ctx)
	defer stopStatus()
	var following sync.WaitGroup
	following.Go(func() { _ = c.call(statusCtx, "Status", message{}.text(1, ref), status.read) }) // Solve has the error
	result := map[string]string{}
	err = c.call(ctx, "Solve", solveRequest(ref, s.id, &r), func(response fields) {
		for _, entry := range response.messages(1) {
			result[entry.text(1)] = entry.text(2)
		}
	})
	defer time.AfterFunc(statusGrace, stopStatus).Stop()
	following.Wait()
	if contextErr := s.close(); contextErr != nil && err != nil {
		return "", contextErr
	}
	if failure, ok := errors.AsType[*Error](err); ok {
		failure.Step = status.failed
		failure.explain(ctx, &r)
	}
	if err != nil {
		return "", err
	}
	if digest = result["containerimage.config.digest"]; digest == "" {
		digest = result["containerimage.digest"] // the classic image store has no manifests
	}
	if digest == "" {
		return "", &Error{Message: "the build has not produced an image"}
	}
	return digest, nil
}

// contextURL returns the address under which BuildKit asks the session for the context. It ends in the session's ID.
func contextURL(owner string) string { return "http://buildkit-session/" + owner + "-" }

// Fields of a SolveRequest.
const (
	solveRef             = 1
	solveExporter        = 3 // until BuildKit 0.12
	solveExporterOptions = 4
	solveSession         = 5
	solveFrontend        = 6
	solveFrontendOptions = 7
	solveInternal        = 11
	solveExporters       = 13
)

func solveRequest(ref, session string, r *Request) message {
	const exporter = "moby" // into the engine's images
	output := map[string]string{"name": r.Image}
	options := map[string]string{"context": contextURL(r.Owner) + session}
	maps.Copy(options, r.Options)
	return message{}.
		text(solveRef, ref).
		text(solveExporter, exporter).
		textMap(solveExporterOptions, output).
		text(solveSession, session).
		text(solveFrontend, "dockerfile.v0").
		textMap(solveFrontendOptions, options).
		flag(solveInternal). // otherwise the engine's build history would keep the output, with any secret in it
		bytes(solveExporters, message{}.text(1, exporter).textMap(2, output))
}

// Fields of a StatusResponse, of a Vertex, of a VertexLog and of a VertexWarning.
const (
	statusVertexes = 1
	statusLogs     = 3
	statusWarnings = 4

	vertexDigest    = 1
	vertexName      = 3
	vertexCached    = 4
	vertexStarted   = 5
	vertexCompleted = 6
	vertexError     = 7

	logVertex = 1
	logStream = 3
	logText   = 4

	warningText = 3
)

// statusReader translates the messages of the call Status.
type statusReader struct {
	progress func(runtime.BuildProgress)
	failed   string // the name of the first step that has failed
}

func (s *statusReader) read(status fields) {
	var finished []runtime.BuildProgress // they follow their output
	for _, vertex := range status.messages(statusVertexes) {
		step := runtime.BuildProgress{Step: vertex.text(vertexDigest), Name: vertex.text(vertexName)}
		step.IsTrigger = isTrigger(step.Name)
		problem := vertex.text(vertexError)
		if s.failed == "" && problem != "" && !strings.Contains(problem, context.Canceled.Error()) {
			s.failed = step.Name
		}
		if !vertex.has(vertexStarted) || isContextCopy(step.Name) {
			continue
		}
		s.progress(step)
		if vertex.has(vertexCompleted) && problem == "" {
			step.Done, step.Cached = true, vertex.flag(vertexCached)
			finished = append(finished, step)
		}
	}
	for _, log := range status.messages(statusLogs) {
		output := runtime.BuildProgress{Step: log.text(logVertex), Stream: runtime.Stdout, Output: log.bytes(logText)}
		if log.numbers[logStream] != 1 {
			output.Stream = runtime.Stderr
		}
		if len(output.Output) > 0 {
			s.progress(output)
		}
	}
	for _, step := range finished {
		s.progress(step)
	}
	for _, warning := range status.messages(statusWarnings) {
		s.progress(runtime.BuildProgress{Output: []byte("warning: " + warning.text(warningText) + "\n")})
	}
}

// isContextCopy reports whether a step, or its record in the cache, only unpacks the context. The steps of a Dockerfile
// have their instruction in upper case.
func isContextCopy(name string) bool { return strings.HasPrefix(name, "copy /") }
