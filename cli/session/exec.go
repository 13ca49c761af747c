// Package session implements `exec`, `port-forward` and `open`, which connect the user to a Pod or to the web UI.
package session

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/term"
	"k8s.io/client-go/tools/remotecommand"
	utilexec "k8s.io/client-go/util/exec"

	"github.com/mainstay-cluster/mainstay/cli/client"
	"github.com/mainstay-cluster/mainstay/cli/command"
	"github.com/mainstay-cluster/mainstay/cli/lookup"
	"github.com/mainstay-cluster/mainstay/cli/output"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
)

// execOptions are the flags of `exec`.
type execOptions struct {
	client.Connection
	container string
	stdin     bool
	tty       bool
	fresh     bool
	user      string
}

func ExecCommand() *cobra.Command {
	o := &execOptions{}
	cmd := &cobra.Command{
		Use:     "exec POD | KIND/NAME | [PROJECT/]SERVICE -- COMMAND...",
		GroupID: command.GroupInspect,
		Short:   "Run a command in a container",
		Long: `Run a command in a container of a Pod, and exit with its exit code. This requires permission for
pods/exec, except for root on a server. The audit log records every session.

The Pod and container are selected as in "mainstay logs". If the connection is lost, the command
keeps running. "mainstay describe pod" shows who has run a command in a container, until the
container is replaced.

With --fresh, the command runs in a new container with the same image, variables and mounts, even if
the original keeps crashing. The image's entrypoint does not run. The new container is removed when
the command exits or the connection is lost.`,
		Example: `  # Run a command in a Pod
  mainstay exec web-7d4b9c-x2x5p -- ls /data

  # Open a shell in a Pod of a Deployment
  mainstay exec -it deploy/web -- sh

  # Pass a file to a command in a specific container
  mainstay exec -i db-0 -c postgres -- psql < query.sql

  # Repair the schema of a service that keeps crashing
  mainstay exec --fresh web -- ./manage.py migrate shop 0041`,
		Args: func(cmd *cobra.Command, args []string) error {
			if cmd.ArgsLenAtDash() != 1 || len(args) < 2 {
				return command.UsageError(cmd,
					errors.New("a Pod and a command are required: `mainstay exec POD -- COMMAND`"))
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error { return o.run(cmd, args[0], args[1:]) },
	}
	cmd.SetFlagErrorFunc(execFlagError)
	o.AddFlags(cmd)
	o.AddNamespace(cmd)
	f := cmd.Flags()
	f.StringVarP(&o.container, "container", "c", "", "`NAME` of a container, init container or debug container")
	f.BoolVarP(&o.stdin, "stdin", "i", false, "pass standard input to the container")
	f.BoolVarP(&o.tty, "tty", "t", false, "allocate a TTY; requires --stdin")
	f.BoolVar(&o.fresh, "fresh", false, "run the command in a one-off copy of the container")
	f.StringVarP(&o.user, "user", "u", "", "run the command as this `USER[:GROUP]`, by name or number")
	return cmd
}

func (o *execOptions) run(cmd *cobra.Command, target string, args []string) error {
	c, err := o.OpenForSession(cmd.Context())
	if err != nil {
		return err
	}
	target, container, err := lookup.ResolveService(cmd.Context(), c, target)
	if err != nil {
		return err
	}
	pod, err := lookup.SessionPod(cmd.Context(), c, target, "exec")
	if err != nil {
		return err
	}
	container, err = lookup.SelectContainer(cmd.ErrOrStderr(), pod, cmp.Or(o.container, container))
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(cmd.Context())
	defer cancel()
	streams, restore, err := o.streams(ctx, cmd)
	if err != nil {
		return err
	}
	defer restore()
	execURL := c.SessionURL(pod, "exec")
	execURL.RawQuery = o.query(container, args, streams).Encode()
	executor, err := remotecommand.NewWebSocketExecutor(c.SessionConfig(), http.MethodGet, execURL.String())
	if err == nil {
		err = executor.StreamWithContext(ctx, streams)
	}
	if exited := (utilexec.CodeExitError{}); errors.As(err, &exited) {
		return command.ExitCode(exited.Code)
	}
	// client-go has no error type for a connection that ends before the command's result has arrived.
	if err != nil && strings.HasPrefix(err.Error(), "error reading from error stream") {
		return fmt.Errorf("the session in pod %s was disconnected: %w", pod.Name, c.DisconnectReason(ctx, pod, "exec"))
	}
	if err != nil && strings.HasSuffix(err.Error(), nodeproto.MessageNoCommand) {
		return errors.New("the server is too old for --fresh and --user: upgrade it")
	}
	return c.SessionError(ctx, pod, "exec", err)
}

func (o *execOptions) query(container string, args []string, streams remotecommand.StreamOptions) url.Values {
	query := url.Values{
		"container": {container},
		"stdin":     {strconv.FormatBool(o.stdin)},
		"stdout":    {"true"},
		"stderr":    {strconv.FormatBool(!streams.Tty)},
		"tty":       {strconv.FormatBool(streams.Tty)},
	}
	if !o.fresh && o.user == "" {
		query["command"] = args
		return query
	}
	query[nodeproto.ParamRun] = args
	query.Set(nodeproto.ParamFresh, strconv.FormatBool(o.fresh))
	query.Set(nodeproto.ParamRunAs, o.user)
	return query
}

// execFlagError explains a flag that was meant for the command in the container.
func execFlagError(cmd *cobra.Command, err error) error {
	if words := cmd.Flags().Args(); len(words) > 1 { // the arguments before the flag
		const hint = "%s; put -- before the command: `mainstay exec %s -- %s ...`"
		err = fmt.Errorf(hint, err.Error(), words[0], strings.Join(words[1:], " "))
	}
	return command.UsageError(cmd, err)
}

// streams returns the standard streams for the command in the container. With --tty, the terminal is in raw mode until
// restore is called.
func (o *execOptions) streams(
	ctx context.Context, cmd *cobra.Command,
) (streams remotecommand.StreamOptions, restore func(), err error) {
	streams = remotecommand.StreamOptions{Stdout: cmd.OutOrStdout(), Stderr: cmd.ErrOrStderr()}
	if o.stdin {
		streams.Stdin = cmd.InOrStdin()
	}
	in, isFile := streams.Stdin.(*os.File)
	if !o.tty || !isFile || !term.IsTerminal(int(in.Fd())) {
		if o.tty {
			fmt.Fprintln(cmd.ErrOrStderr(),
				"Unable to use a TTY: --tty requires --stdin, and standard input must be a terminal.")
		}
		return streams, func() {}, nil
	}
	fd := int(in.Fd())
	oldState, err := term.MakeRaw(fd)
	if err != nil {
		return streams, nil, fmt.Errorf("put the terminal into raw mode: %w", err)
	}
	sizes := terminalSizes{fd: output.SizeDescriptor(in), done: ctx.Done(), changed: make(chan struct{}, 1)}
	stopWatching := output.WatchResize(sizes.fd, sizes.notify)
	sizes.notify() // for the initial size
	output.EnableANSI(os.Stdout)
	streams.Tty = true
	streams.Stderr = nil
	streams.TerminalSizeQueue = sizes
	return streams, func() {
		stopWatching()
		_ = term.Restore(fd, oldState) // it fails only if the terminal is gone
	}, nil
}

// terminalSizes reports the size of a terminal whenever it changes.
type terminalSizes struct {
	fd      int
	changed chan struct{} // capacity 1
	done    <-chan struct{}
}

// notify makes the next call of Next return the current size.
func (t terminalSizes) notify() {
	select {
	case t.changed <- struct{}{}:
	default:
	}
}

// Next implements remotecommand.TerminalSizeQueue.
func (t terminalSizes) Next() *remotecommand.TerminalSize {
	select {
	case <-t.done:
		return nil
	case <-t.changed:
	}
	width, height, err := term.GetSize(t.fd)
	if err != nil {
		return nil
	}
	return &remotecommand.TerminalSize{Width: uint16(width), Height: uint16(height)}
}
