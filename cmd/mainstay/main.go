// Command mainstay is Mainstay's control plane, node agent and client. Only the client is built for macOS and
// Windows. Start at root.
package main

import (
	"context"
	"os"
	"os/signal"
	"syscall"

	"github.com/mainstay-cluster/mainstay/cli/command"
	"github.com/mainstay-cluster/mainstay/manifest/child"
	"github.com/mainstay-cluster/mainstay/manifest/gotemplate"
	"github.com/mainstay-cluster/mainstay/manifest/gotemplate/render"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/source/helm/engine"
	"github.com/mainstay-cluster/mainstay/manifest/source/helm/job"
)

func main() {
	load.ServeChild()
	child.Serve(map[string]child.Job{gotemplate.Job: render.Serve, job.Name: engine.Serve})
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop) // a second signal kills the process immediately
	os.Exit(command.Execute(ctx, root(), os.Args[1:]))
}
