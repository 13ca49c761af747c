package session

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/cri-streaming/pkg/streaming/remotecommand"
	"k8s.io/streaming/pkg/httpstream/wsstream"
	utilexec "k8s.io/utils/exec"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// process is the far end of an exec or attach session.
type process func(ctx context.Context, streams runtime.Streams) (exitCode int, err error)

// serveCommand serves an exec or attach session.
func (m *Manager) serveCommand(w http.ResponseWriter, req request, kind string) error {
	options, err := remotecommand.NewOptions(req.Request)
	if err != nil {
		return apierrors.NewBadRequest(err.Error())
	}
	query := req.URL.Query()
	name, command := query.Get("container"), runtime.Command{Args: query["command"]}
	find := m.findTarget
	if kind == nodeproto.SessionRun {
		kind, command.User = "exec", query.Get(nodeproto.ParamRunAs)
		if query.Get(nodeproto.ParamFresh) == "true" {
			find, command.UsesEntrypoint = findOriginal, query.Get(nodeproto.ParamEntrypoint) == "true"
		}
	}
	if kind == "exec" && len(command.Args) == 0 {
		return apierrors.NewBadRequest(nodeproto.MessageNoCommand)
	}
	if command.UsesEntrypoint && slices.Equal(command.Args, []string{""}) {
		command.Args = nil
	}
	target, err := find(req.pod, name)
	if err != nil {
		return err
	}
	run := process(func(ctx context.Context, streams runtime.Streams) (int, error) {
		if !options.Stdin {
			streams.Stdin = nil // an empty input would close the container's stdin
		}
		switch {
		case target.debugger != nil:
			defer m.useDebugger(target.debugger, kind)()
		case target.isCopied:
			message := req.user + " ran a command in a copy of container " + name
			streams.OnEnter = func() { m.agent.Record(req.pod, "OneOff", message) }
		case kind == "exec" || options.Stdin:
			streams.OnEnter = func() { m.recordAccess(req, name, target.id, kind) }
		}
		if kind == "attach" {
			return 0, m.attach(ctx, target, streams)
		}
		return m.exec(ctx, target, command, streams)
	})
	upgrade(w, req.Request, func(w http.ResponseWriter, r *http.Request) {
		if wsstream.IsWebSocketRequestWithStreamCloseProtocol(r) {
			run.serveV5(w, r, options)
			return
		}
		remotecommand.ServeExec(w, r, run, req.pod.Name, string(req.pod.UID), name, command.Args, options,
			idleTimeout, streamsTimeout, remotecommand.SupportedStreamingProtocols)
	})
	return nil
}

// ExecInContainer implements remotecommand.Executor, for SPDY and for WebSockets before version 5.
func (p process) ExecInContainer(
	ctx context.Context, _, _, _ string, _ []string, in io.Reader, out, errs io.WriteCloser, tty bool,
	sizes <-chan remotecommand.TerminalSize, _ time.Duration,
) error {
	next := func() (runtime.TerminalSize, bool) {
		select {
		case size, ok := <-sizes:
			return runtime.TerminalSize(size), ok
		case <-ctx.Done():
			return runtime.TerminalSize{}, false
		}
	}
	code, err := p.run(ctx, runtime.Streams{Stdin: in, Stdout: out, Stderr: errs, TTY: tty, Sizes: latestSizes(next)})
	if err != nil && ctx.Err() != nil {
		code, err = exitKilled, nil // the library would log the error, although a client may leave at any time
	}
	if err == nil && code != 0 {
		return utilexec.CodeExitError{Err: fmt.Errorf("exit code %d", code), Code: code}
	}
	return err
}

// run runs the process, with a heartbeat on its output.
func (p process) run(ctx context.Context, streams runtime.Streams) (int, error) {
	defer startHeartbeat(cmp.Or(streams.Stdout, streams.Stderr, io.Discard))()
	return p(ctx, streams)
}

// latestSizes returns a channel that holds only the latest size that next has returned, so that a slow engine never
// blocks the connection. It calls next until next returns false. next must return false when the connection closes.
func latestSizes(next func() (runtime.TerminalSize, bool)) <-chan runtime.TerminalSize {
	sizes := make(chan runtime.TerminalSize, 1)
	go func() {
		for size, ok := next(); ok; size, ok = next() {
			select {
			case <-sizes:
			default:
			}
			sizes <- size
		}
	}()
	return sizes
}

// protocolV5 is the first version in which a WebSocket client can close stdin. The streaming library does not serve
// this version.
const protocolV5 = "v5.channel.k8s.io"

// The channels of a WebSocket.
const (
	stdinChannel = iota
	stdoutChannel
	stderrChannel
	statusChannel
	sizeChannel
)

// serveV5 runs the process for a client that speaks protocolV5.
func (p process) serveV5(w http.ResponseWriter, r *http.Request, options *remotecommand.Options) {
	types := []wsstream.ChannelType{statusChannel: wsstream.WriteChannel, sizeChannel: wsstream.ReadChannel}
	if options.Stdin {
		types[stdinChannel] = wsstream.ReadChannel
	}
	if options.Stdout {
		types[stdoutChannel] = wsstream.WriteChannel
	}
	if options.Stderr {
		types[stderrChannel] = wsstream.WriteChannel
	}
	conn := wsstream.NewConn(map[string]wsstream.ChannelProtocolConfig{protocolV5: {Binary: true, Channels: types}})
	_, channels, err := conn.Open(w, r)
	if err != nil {
		return // the library has responded
	}
	defer conn.Close()
	sizes := json.NewDecoder(channels[sizeChannel])
	streams := runtime.Streams{
		Stdin:  channels[stdinChannel],
		Stdout: channels[stdoutChannel],
		Stderr: channels[stderrChannel],
		TTY:    options.TTY,
		Sizes: latestSizes(func() (size runtime.TerminalSize, ok bool) {
			ok = sizes.Decode(&size) == nil
			return size, ok
		}),
	}
	status := exitStatus(p.run(r.Context(), streams))
	_ = json.NewEncoder(channels[statusChannel]).Encode(status) // the client may be gone
}

// exitStatus returns the Status that tells a client how its process has exited.
func exitStatus(code int, err error) metav1.Status {
	switch {
	case err != nil:
		return metav1.Status{Status: metav1.StatusFailure, Message: err.Error()}
	case code == 0:
		return metav1.Status{Status: metav1.StatusSuccess}
	}
	cause := metav1.StatusCause{Type: remotecommand.ExitCodeCauseType, Message: strconv.Itoa(code)}
	return metav1.Status{
		Status:  metav1.StatusFailure,
		Reason:  remotecommand.NonZeroExitCodeReason,
		Message: fmt.Sprintf("the command exited with code %d", code),
		Details: &metav1.StatusDetails{Causes: []metav1.StatusCause{cause}},
	}
}
