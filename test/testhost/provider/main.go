// Command provider creates the machines of node pools as test hosts on this machine. It needs root. Pass it to
// --node-provider: see README.md.
//
// In addition to the protocol's verbs, "provider network" creates the hosts' network. It removes the network and all
// hosts when it is interrupted. Tests use their own testhost.Network instead.
package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/mainstay-cluster/mainstay/sched/nodepool/provider"
	"github.com/mainstay-cluster/mainstay/test/testhost"
)

// detachedVariable is set for the process that runDetached starts.
const detachedVariable = "TESTHOST_DETACHED"

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(args []string) (err error) {
	if slices.Equal(args, []string{"network"}) {
		return runNetwork()
	}
	if os.Getenv(detachedVariable) == "" {
		return runDetached(args)
	}
	p := testhost.Provider{Network: os.Getenv("TESTHOST_NETWORK"), Images: map[string]string{}}
	if p.Network == "" {
		return fmt.Errorf("TESTHOST_NETWORK is not set: `%s network` creates a network and prints its name", os.Args[0])
	}
	if p.Agent, err = exec.LookPath(cmp.Or(os.Getenv("TESTHOST_AGENT"), "mainstay")); err != nil {
		return fmt.Errorf("%w: set TESTHOST_AGENT to the mainstay binary", err)
	}
	for image := range strings.FieldsSeq(os.Getenv("TESTHOST_IMAGES")) {
		name, path, ok := strings.Cut(image, "=")
		if !ok {
			return fmt.Errorf("TESTHOST_IMAGES: %q is not of the form IMAGE=PROGRAM", image)
		}
		p.Images[name] = path
	}
	return provider.Serve(context.Background(), p, args, os.Stdin, os.Stdout)
}

// runDetached repeats the call in a session of its own. A server kills its provider when it loses the leadership, but a
// cloud would still finish the request. Half a machine would never join.
func runDetached(args []string) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	cmd := exec.Command(self, args...)
	cmd.Env = append(os.Environ(), detachedVariable+"=true")
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	err = cmd.Run()
	if _, hasFailed := errors.AsType[*exec.ExitError](err); hasFailed {
		os.Exit(1) // it has printed the reason
	}
	return err
}

func runNetwork() error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	return testhost.Do(ctx, func(t testing.TB) {
		network := testhost.NewNetwork(t)
		fmt.Printf("For the server: TESTHOST_NETWORK=%s --listen %s:7443\n", network.Name(), network.Gateway())
		fmt.Println("Press Ctrl-C to remove the network and its hosts.")
		<-ctx.Done()
	})
}
