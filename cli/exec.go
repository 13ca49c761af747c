package cli

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"syscall"

	"github.com/spf13/cobra"
	"golang.org/x/term"
	"k8s.io/client-go/tools/remotecommand"
	utilexec "k8s.io/client-go/util/exec"
)

// execOptions are the flags of `exec`.
type execOptions struct {
	connection
	container string
	stdin     bool
	tty       bool
}

// exitCode is the exit code of a command in a container. This program exits with it too, and prints nothing.
type exitCode int

func (e exitCode) Error() string { return "exit code " + strconv.Itoa(int(e)) }

func execCommand() *cobra.Command {
	o := &execOptions{}
	cmd := &cobra.Command{
		Use:     "exec POD | KIND/NAME -- COMMAND...",
		GroupID: GroupCluster,
		Short:   "Run a command in a container",
		Long: `Runs a command in a container of a Pod, and exits with the command's exit code. This needs a role that
allows pods/exec.

The Pod and the container are chosen as for "mainstay logs". When the command ends, every process that it has started
is killed. "mainstay describe pod" shows who has run a command in a container, until the container is replaced.`,
		Example: `  mainstay exec web-7d4b9c-x2x5p -- ls /data
  mainstay exec -it deploy/web -- sh
  mainstay exec -i db-0 -c postgres -- psql < query.sql`,
		Args: func(cmd *cobra.Command, args []string) error {
			if cmd.ArgsLenAtDash() != 1 || len(args) < 2 {
				return usageError(cmd, errors.New("name a Pod and a command: `mainstay exec POD -- COMMAND`"))
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error { return o.run(cmd, args[0], args[1:]) },
	}
	cmd.SetFlagErrorFunc(execFlagError)
	o.addFlags(cmd)
	o.addNamespace(cmd)
	f := cmd.Flags()
	f.StringVarP(&o.container, "container", "c", "", "container, init container or debug container of the Pod")
	f.BoolVarP(&o.stdin, "stdin", "i", false, "pass standard input to the command")
	f.BoolVarP(&o.tty, "tty", "t", false, "give the command a terminal; needs --stdin")
	return cmd
}

func (o *execOptions) run(cmd *cobra.Command, target string, command []string) error {
	c, err := o.connection.open()
	if err != nil {
		return err
	}
	pod, err := findPod(cmd.Context(), c, target)
	if err != nil {
		return err
	}
	container, err := (&logsOptions{container: o.container}).choose(cmd.ErrOrStderr(), pod)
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
	at := c.sessionURL(pod, "exec")
	at.RawQuery = url.Values{
		"container": {container},
		"command":   command,
		"stdin":     {strconv.FormatBool(o.stdin)},
		"stdout":    {"true"},
		"stderr":    {strconv.FormatBool(!streams.Tty)},
		"tty":       {strconv.FormatBool(streams.Tty)},
	}.Encode()
	executor, err := remotecommand.NewWebSocketExecutor(c.config, http.MethodGet, at.String())
	if err == nil {
		err = executor.StreamWithContext(ctx, streams)
	}
	if exited := (utilexec.CodeExitError{}); errors.As(err, &exited) {
		return exitCode(exited.Code)
	}
	// client-go has no error type for a connection that ends before the command's result has arrived.
	if err != nil && strings.HasPrefix(err.Error(), "error reading from error stream") {
		return fmt.Errorf("the session in pod %s was cut off: %w", pod.Name, c.whyCutOff(ctx, pod, "exec"))
	}
	return sessionError("exec in", pod, err)
}

// execFlagError explains a flag that was meant for the command in the container.
func execFlagError(cmd *cobra.Command, err error) error {
	if words := cmd.Flags().Args(); len(words) > 1 { // those before the flag
		const hint = "%s; put -- before the command: `mainstay exec %s -- %s ...`"
		err = fmt.Errorf(hint, err.Error(), words[0], strings.Join(words[1:], " "))
	}
	return usageError(cmd, err)
}

// streams returns the command's input and output. With --tty the terminal is in raw mode until restore is called.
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
			fmt.Fprintln(cmd.ErrOrStderr(), "The command gets no terminal: --tty needs --stdin from a terminal.")
		}
		return streams, func() {}, nil
	}
	fd := int(in.Fd())
	before, err := term.MakeRaw(fd)
	if err != nil {
		return streams, nil, fmt.Errorf("put the terminal into raw mode: %w", err)
	}
	sizes := terminalSizes{fd: fd, done: ctx.Done(), changed: make(chan os.Signal, 1)}
	sizes.changed <- syscall.SIGWINCH // for the first size
	signal.Notify(sizes.changed, syscall.SIGWINCH)
	streams.Tty = true
	streams.Stderr = nil
	streams.TerminalSizeQueue = sizes
	return streams, func() {
		signal.Stop(sizes.changed)
		_ = term.Restore(fd, before) // it fails only if the terminal is gone
	}, nil
}

// terminalSizes reports the size of a terminal whenever it changes.
type terminalSizes struct {
	fd      int
	changed chan os.Signal
	done    <-chan struct{}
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
