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
	"github.com/spf13/pflag"
	"golang.org/x/term"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/tools/remotecommand"
	utilexec "k8s.io/client-go/util/exec"

	"github.com/mainstay-cluster/mainstay/cli/client"
	"github.com/mainstay-cluster/mainstay/cli/command"
	"github.com/mainstay-cluster/mainstay/cli/lookup"
	"github.com/mainstay-cluster/mainstay/cli/output"
	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/internal/wakeup"
)

// execOptions are the flags of `exec`.
type execOptions struct {
	client.Connection
	container  string
	stdin      bool
	tty        bool
	fresh      bool
	user       string
	noTTY      bool
	entrypoint string

	args           []string // the command
	usesEntrypoint bool
}

func ExecCommand() *cobra.Command {
	o := &execOptions{}
	cmd := &cobra.Command{
		Use:   "exec NAME [--] COMMAND...",
		Short: "Run a command in a container",
		Long: `Run a command in a container, and exit with its exit code. This requires permission for pods/exec,
except for root on a server. The audit log records every session.

The container is selected as in "mainstay logs". Without --, the command gets your input and your
terminal, as with Compose. With --, it gets them only with -i and -t, as with kubectl. If the
connection is lost, the command keeps running. "mainstay describe" shows who has run a command in a
container, until the container is replaced.

--fresh is like "docker compose run --rm": the command runs in a new container with the same image,
variables and mounts. That container is removed when the command exits or the connection is lost.
The service may be crashing, finished, scheduled, or in a profile that is off. If it is not running,
COMMAND defaults to its own. A service's entrypoint runs first; that of a Pod or KIND/NAME does not.`,
		Example: `  # Open a shell in a service
  mainstay exec web sh

  # Pass a file to a command
  mainstay exec shop/db psql -U shop < query.sql

  # Repair the schema of a service that keeps crashing
  mainstay exec --fresh web ./manage.py migrate shop 0041

  # Open a shell in a specific container of a Deployment's Pod
  mainstay exec -it deploy/web -c proxy -- sh`,
		Args: o.parseArgs,
		RunE: func(cmd *cobra.Command, args []string) error { return o.run(cmd, args[0]) },
	}
	o.AddFlags(cmd)
	o.AddNamespace(cmd)
	f := cmd.Flags()
	f.SetInterspersed(false) // see parseArgs
	f.StringVarP(&o.container, "container", "c", "", "`NAME` of a container, init container or debug container")
	f.BoolVarP(&o.stdin, "stdin", "i", false, "pass standard input to the container")
	f.BoolVarP(&o.tty, "tty", "t", false, "allocate a TTY; requires --stdin")
	f.BoolVarP(&o.noTTY, "no-tty", "T", false, "allocate no TTY, even on a terminal")
	f.StringVar(&o.entrypoint, "entrypoint", "", "with --fresh, another `PROGRAM` as the entrypoint; '' for none")
	f.BoolVar(&o.fresh, "fresh", false, "run the command in a one-off copy of the container")
	f.StringVarP(&o.user, "user", "u", "", "run the command as this `USER[:GROUP]`, by name or number")
	return cmd
}

var errNoCommand = errors.New("a service or a Pod, and a command are required: `mainstay exec NAME COMMAND`")

// parseArgs reads the flags between the target and the command. Those after the command's first word are its own.
func (o *execOptions) parseArgs(cmd *cobra.Command, args []string) error {
	flags := cmd.Flags()
	if len(args) == 0 || flags.ArgsLenAtDash() == 0 {
		return command.UsageError(cmd, errNoCommand)
	}
	if o.entrypoint != "" && len(args) > 1 && args[1] != "--" { // the entrypoint is the command's first word
		o.args = args[1:]
	} else if len(args) > 1 {
		if err := flags.Parse(args[1:]); err != nil {
			return command.UsageError(cmd, err)
		}
		o.args = flags.Args()
	}
	if o.entrypoint != "" {
		o.args = append([]string{o.entrypoint}, o.args...)
	}
	switch {
	case flags.Changed("help"):
		return pflag.ErrHelp
	case flags.Changed("entrypoint") && !o.fresh:
		return command.UsageError(cmd, errors.New("--entrypoint requires --fresh"))
	case len(o.args) == 0 && (!o.fresh || flags.Changed("entrypoint")):
		return command.UsageError(cmd, errNoCommand)
	}
	if flags.ArgsLenAtDash() < 0 && !flags.Changed("stdin") {
		isOnTerminal := output.IsInteractive(cmd.InOrStdin(), cmd.OutOrStdout())
		o.stdin, o.tty = true, o.tty || isOnTerminal
	}
	o.tty = o.tty && !o.noTTY
	return nil
}

func (o *execOptions) run(cmd *cobra.Command, target string) error {
	ctx := cmd.Context()
	c, err := o.OpenForSession(ctx)
	if err != nil {
		return err
	}
	o.usesEntrypoint = o.fresh && !cmd.Flags().Changed("entrypoint")
	if o.fresh {
		stopped, err := lookup.StoppedService(ctx, c, target)
		if err != nil {
			return err
		}
		if stopped != "" {
			return o.runOneOff(cmd, c, stopped)
		}
	}
	if len(o.args) == 0 { // a second database on the same files would corrupt them
		return fmt.Errorf("%s is running, so its own command would run twice: name another one", output.OneLine(target))
	}
	target, container, err := lookup.ResolvePods(ctx, c, target)
	if err != nil {
		return err
	}
	o.usesEntrypoint = o.usesEntrypoint && container != ""
	pod, err := lookup.SessionPod(ctx, c, target, "exec")
	if container != "" && (command.IsNegative(err) || err == nil && podstatus.PodFinished(pod)) {
		return fmt.Errorf("service %s has no running container: --fresh runs the command in a new one", container)
	}
	if err != nil {
		return lookup.ExplainUnknownService(ctx, c, target, err)
	}
	container, err = lookup.SelectContainer(cmd.ErrOrStderr(), pod, cmp.Or(o.container, container))
	if err != nil {
		return err
	}
	return o.stream(cmd, c, pod, container)
}

// stream runs the command, and copies its input and output until it has exited.
func (o *execOptions) stream(cmd *cobra.Command, c *client.Client, pod *corev1.Pod, container string) error {
	ctx, cancel := context.WithCancel(cmd.Context())
	defer cancel()
	streams, restore, err := o.streams(ctx, cmd)
	if err != nil {
		return err
	}
	defer restore()
	execURL := c.SessionURL(pod, "exec")
	execURL.RawQuery = o.query(container, streams).Encode()
	executor, err := remotecommand.NewWebSocketExecutor(c.SessionConfig(), http.MethodGet, execURL.String())
	if err == nil {
		err = executor.StreamWithContext(ctx, streams)
	}
	if exited := (utilexec.CodeExitError{}); errors.As(err, &exited) {
		return command.ExitCode(exited.Code)
	}
	// client-go has no error type for a connection that ends before the command's result has arrived.
	if err != nil && strings.HasPrefix(err.Error(), "error reading from error stream") {
		reason := c.DisconnectReason(ctx, pod, "exec")
		return fmt.Errorf("the session in %s was disconnected: %w", composeview.PodTitle(pod), reason)
	}
	if err != nil && strings.HasSuffix(err.Error(), nodeproto.MessageNoCommand) {
		return errors.New("the server is too old for --fresh and --user: upgrade it")
	}
	return c.SessionError(ctx, pod, "exec", err)
}

func (o *execOptions) query(container string, streams remotecommand.StreamOptions) url.Values {
	query := url.Values{
		"container": {container},
		"stdin":     {strconv.FormatBool(o.stdin)},
		"stdout":    {"true"},
		"stderr":    {strconv.FormatBool(!streams.Tty)},
		"tty":       {strconv.FormatBool(streams.Tty)},
	}
	if !o.fresh && o.user == "" {
		query["command"] = o.args
		return query
	}
	query[nodeproto.ParamRun] = o.args
	if len(o.args) == 0 {
		query.Set(nodeproto.ParamRun, "")
	}
	if o.usesEntrypoint {
		query.Set(nodeproto.ParamEntrypoint, "true")
	}
	query.Set(nodeproto.ParamFresh, strconv.FormatBool(o.fresh))
	query.Set(nodeproto.ParamRunAs, o.user)
	return query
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
	wakeup.Send(t.changed)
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
