package edit

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/mainstay-cluster/mainstay/cli/client"
	"github.com/mainstay-cluster/mainstay/cli/command"
	"github.com/mainstay-cluster/mainstay/cli/secrets"
	"github.com/mainstay-cluster/mainstay/cli/worktree"
)

const nodeHelp = `

The command only edits the working tree, and declares the node if necessary: commit and push to
deploy the change. Standard output lists the changed files.`

// NodeCommands returns `node`, and three of its subcommands under their former names, which the help omits.
func NodeCommands() []*cobra.Command {
	former := []*cobra.Command{drainCommand(), uncordonCommand(), abandonCommand()}
	for _, cmd := range former {
		cmd.Hidden = true
	}
	node := &cobra.Command{
		Use:   "node",
		Short: "Write the edit that cordons, drains or abandons a node",
		Long:  `Edit the manifest of a node. "mainstay get nodes" lists the nodes, and "mainstay agent" adds one.`,
	}
	return append(former, command.Parent(node, cordonCommand(), drainCommand(), uncordonCommand(), abandonCommand()))
}

func cordonCommand() *cobra.Command {
	return nodeCommand("Cordon", Cordon, &cobra.Command{
		Use:     "cordon NODE",
		Short:   "Edit a node's manifest so that it takes no new Pods",
		Long:    `Mark a node as unschedulable. Its Pods keep running.`,
		Example: `  mainstay node cordon n2`,
	})
}

func drainCommand() *cobra.Command {
	return nodeCommand("Drain", Drain, &cobra.Command{
		Use:     "drain NODE",
		Short:   "Edit a node's manifest so that its Pods move to other nodes",
		Long:    `Cordon a node, and taint it so that its Pods and their volumes move to other nodes.`,
		Example: `  mainstay node drain n2`,
	})
}

func uncordonCommand() *cobra.Command {
	return nodeCommand("Uncordon", Uncordon, &cobra.Command{
		Use:     "uncordon NODE",
		Short:   "Edit a node's manifest so that it takes Pods again",
		Long:    `Undo "cordon", "drain" or "abandon". Pods that have moved stay where they are.`,
		Example: `  mainstay node uncordon n2`,
	})
}

func abandonCommand() *cobra.Command {
	return nodeCommand("Abandon", Abandon, &cobra.Command{
		Use:   "abandon NODE",
		Short: "Edit a node's manifest to give it up as lost",
		Long: `Declare that a node is lost, with the taint node.kubernetes.io/out-of-service. Its Pods start on
other nodes, and its volumes are restored from their last backups. Later writes are lost.

Power the host off first: a database that still runs there would run twice.
If the last commit was rolled back, revert it too: otherwise this commit tries it again.`,
		Example: `  mainstay node abandon n2`,
	})
}

// nodeCommand completes a command that changes the spec of a node. action begins the subject of the commit.
func nodeCommand(action string, change func(*corev1.NodeSpec), cmd *cobra.Command) *cobra.Command {
	e := &editSession{}
	cmd.Long += nodeHelp
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) != 1 {
			return command.UsageError(cmd, errors.New("one node is required: `mainstay get nodes` lists them"))
		}
		return e.editNode(cmd, action, strings.TrimPrefix(args[0], "node/"), change)
	}
	secrets.AddClusterPathFlag(cmd)
	e.fetcher = worktree.AddFetcher(cmd)
	e.addClusterFlags(cmd)
	return cmd
}

func (e *editSession) editNode(cmd *cobra.Command, action, name string, change func(*corev1.NodeSpec)) error {
	if len(validation.IsDNS1123Subdomain(name)) > 0 {
		return fmt.Errorf("%q is not the name of a node: `mainstay get nodes` lists them", name)
	}
	if err := e.open(cmd, nil); err != nil {
		return err
	}
	if err := e.checkDeclaresNodes(); err != nil {
		return err
	}
	spec, err := e.EditNode(cmd.Context(), name, change)
	if err != nil {
		return err
	}
	files, err := e.Files()
	if err == nil {
		err = secrets.WriteFiles(files)
	}
	if err != nil {
		return err
	}
	for _, taint := range spec.Taints {
		if note := taintNote(name, taint, spec); note != "" {
			fmt.Fprintln(cmd.ErrOrStderr(), note)
		}
	}
	if e.isUnknownNode(cmd.Context(), name) {
		fmt.Fprintf(cmd.ErrOrStderr(), "Warning: the cluster has no node %s. `mainstay get nodes` lists them.\n", name)
	}
	if len(files) == 0 {
		fmt.Fprintln(cmd.ErrOrStderr(), "No file needs a change.")
		return nil
	}
	printCommitAdvice(cmd, slices.Sorted(maps.Keys(files)), action+" node "+name)
	return nil
}

// isUnknownNode reports whether a cluster responds, and has no node of a name. Editing needs no cluster.
func (e *editSession) isUnknownNode(ctx context.Context, name string) bool {
	const timeout = 2 * time.Second
	ctx, cancel := context.WithTimeout(client.WithOptionalReads(ctx), timeout)
	defer cancel()
	c, err := e.connection.Open()
	if err != nil || e.fetcher.Offline {
		return false
	}
	_, err = client.Get[*corev1.Node](ctx, c, "", name)
	return client.IsNotFound(err)
}

// taintNote returns what the user must know about a taint that a node has after the edit, or "".
func taintNote(node string, taint corev1.Taint, spec corev1.NodeSpec) string {
	switch {
	case taint.Key == corev1.TaintNodeOutOfService:
		return "Power " + node + " off before you push. What is not backed up of its volumes is then lost."
	case taint.Effect == corev1.TaintEffectNoExecute && !spec.Unschedulable:
		return "The taint " + taint.ToString() + " stays, and keeps Pods off " + node + "."
	}
	return ""
}
