package runtime

import (
	"context"
	"errors"
	"io"
	"net"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
)

var (
	// ErrNotStarted is returned by ExecSession and RunOneOff for a command that the engine could not start.
	ErrNotStarted = errors.New("the command did not start")
	// ErrCreatedOnly is returned by StartContainer once it has created a container with the option createOnly.
	ErrCreatedOnly error = &WaitError{Reason: "Created", Message: "it is prepared for a one-off command"}
	// ErrExited is returned by Attach for a container that has exited.
	ErrExited = errors.New("the container has exited")
)

// Sessions gives users access to running Pods. Unlike the rest of Runtime, these methods are not idempotent.
type Sessions interface {
	// ExecSession runs a command in a running container and returns its exit code. When ctx ends, the streams are
	// closed. As with `docker exec`, no process is killed.
	ExecSession(ctx context.Context, id string, command Command, streams Streams) (exitCode int, err error)

	// RunOneOff is like ExecSession, but runs the command in a copy of the container, which need not be running. The
	// copy is stopped when ctx ends, and is always removed. Pods does not list it.
	RunOneOff(ctx context.Context, id string, command Command, streams Streams) (exitCode int, err error)

	// Attach connects streams to a container's main process, until its output or ctx ends.
	Attach(ctx context.Context, id string, streams Streams) error

	// DialPod connects to a TCP port on the loopback interface of a Pod's network namespace.
	DialPod(ctx context.Context, uid types.UID, port uint16) (net.Conn, error)

	// StartDebug starts a debug container in a running Pod and returns its ID. Pods does not list it. StopContainer,
	// RemoveContainer, RemovePod and Logs work as they do for other containers.
	StartDebug(ctx context.Context, config DebugConfig) (id string, err error)

	// WaitDebug blocks until a debug container has exited, and returns its exit code.
	WaitDebug(ctx context.Context, id string) (exitCode int, err error)

	// CleanUpSessions removes the debug containers that a killed agent has left behind. No session may be open.
	CleanUpSessions(ctx context.Context) error
}

// Command is what a session runs.
type Command struct {
	Args []string
	User string // USER[:GROUP], by name or number; "" for the container's own
	// UsesEntrypoint passes Args to the entrypoint of a one-off copy. Without Args, the copy has the original's.
	UsesEntrypoint bool
}

// Streams are the input and output of a session. Streams that the client has not asked for are nil.
type Streams struct {
	// Stdin may still be in a Read when the session ends. The caller must make that Read return.
	Stdin  io.Reader
	Stdout io.Writer
	Stderr io.Writer
	TTY    bool // the process has a terminal, and all its output goes to Stdout
	Sizes  <-chan TerminalSize
	// OnEnter, unless it is nil, is called as soon as the session may have reached a process. It is called at most
	// once, and before the session returns.
	OnEnter func()
}

// Enter calls OnEnter, if there is one.
func (s Streams) Enter() {
	if s.OnEnter != nil {
		s.OnEnter()
	}
}

// TerminalSize is the size of a terminal, in characters.
type TerminalSize struct{ Width, Height uint16 }

// DebugConfig describes a debug container.
type DebugConfig struct {
	ContainerConfig
	Target string // the ID of the container whose process namespace it joins; "" for none
}

// Stream names one of a container's two outputs. The zero value means both.
type Stream string

// The outputs of a container. With a terminal, all output counts as Stdout.
const (
	Stdout Stream = corev1.LogStreamStdout
	Stderr Stream = corev1.LogStreamStderr
)
