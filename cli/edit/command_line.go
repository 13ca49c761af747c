package edit

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/mainstay-cluster/mainstay/cli/command"
)

const editHelp = `

The command only edits the working tree: commit and push to deploy the change. It keeps comments and
formatting, and changes no other object. Names are those in the cluster, with Kustomize's prefixes.
Standard output lists the changed files.

Exit codes:
  0  success
  1  the object is not declared, or the manifests have problems
  2  error; no file was changed`

func RestartCommand() *cobra.Command {
	e := &editSession{}
	cmd := &cobra.Command{
		Use:   "restart NAME...",
		Short: "Write the edit that restarts a service or a workload",
		Long: `Set a timestamp in a workload's Pod template, or on a standalone Pod, so that the Pods are replaced.
A Job runs again. For a Compose service, the timestamp is x-mainstay.restarted_at.` +
			editHelp,
		Example: `  mainstay restart statefulset/db -n shop

  # Restart a service of a Compose project
  mainstay restart shop/web`,
		RunE: func(cmd *cobra.Command, args []string) error {
			targets, err := e.parseTargets(cmd, args, CheckRestartable)
			if err != nil {
				return err
			}
			restart := func() error { return e.Restart(cmd.Context(), e.targets, time.Now()) }
			return e.run(cmd, "Restart", targets, restart)
		},
	}
	e.addFlags(cmd)
	return cmd
}

func RunCommand() *cobra.Command {
	e := &editSession{}
	cmd := &cobra.Command{
		Use:   "run NAME...",
		Short: "Write the edit that runs a scheduled service or a CronJob now",
		Long: `Write a timestamp whose commit starts one run of a service with x-mainstay.schedule, or of a CronJob,
even a suspended one. For a service, the timestamp is under spec.runs in mainstay.yaml.
The commit must reach the cluster within a day.` + editHelp,
		Example: `  mainstay run shop/report
  mainstay run cronjob/backup -n shop`,
		RunE: func(cmd *cobra.Command, args []string) error {
			targets, err := e.parseTargets(cmd, args, checkRunnable)
			if err != nil {
				return err
			}
			return e.run(cmd, "Run", targets, func() error {
				return e.Run(cmd.Context(), e.targets, time.Now(), e.isCommitted)
			})
		},
	}
	e.addFlags(cmd)
	cmd.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error { // for `kubectl run NAME --image IMAGE`
		if unknown, ok := errors.AsType[*pflag.NotExistError](err); ok && unknown.GetSpecifiedName() == "image" {
			return checkRunnable(Target{Kind: "Pod"})
		} else if ok && unknown.GetSpecifiedName() == "rm" {
			return errors.New("`mainstay exec --fresh SERVICE -- COMMAND` runs a command in a one-off container")
		}
		return command.UsageError(cmd, err)
	})
	return cmd
}

func checkRunnable(t Target) error {
	switch t.Kind {
	case "CronJob":
		return nil
	case "Job":
		return fmt.Errorf("`mainstay run` is for CronJobs: `mainstay restart %s` runs a Job again", t.Arg())
	}
	return errors.New("`mainstay run` is for CronJobs; to run a new Pod or Job, commit the manifest and push")
}

func SetCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "set",
		Short: "Edit the images in a workload's manifest",
		Args: func(cmd *cobra.Command, args []string) error {
			if err := command.NoArgs(cmd, args); err != nil {
				return fmt.Errorf("%w\nFor other fields, %s", err, command.EditManifestHint(args))
			}
			return nil
		},
	}
	return command.Parent(cmd, setImageCommand())
}

func setImageCommand() *cobra.Command {
	e := &editSession{}
	cmd := &cobra.Command{
		Use:   "image NAME... CONTAINER=IMAGE... | SERVICE=IMAGE...",
		Short: "Edit the images in a workload's manifest",
		Long: `Set the images of containers in a workload or a Pod. The name * stands for all containers, including
init containers. If the images are already set, the command prints nothing and succeeds.` + editHelp,
		Example: `  # Set the image of the container app
  mainstay set image deploy/web app=registry.example.com/shop:1.4.2

  # Set it for all containers of two workloads
  mainstay set image deploy/web cronjob/report '*=registry.example.com/shop:1.4.2' -n shop

  # Set the image of the service web in a Compose file
  mainstay set image web=registry.example.com/shop:1.4.2`,
		RunE: func(cmd *cobra.Command, args []string) error {
			names, images, err := splitImageArgs(args)
			if err != nil {
				return command.UsageError(cmd, err)
			}
			if len(names) == 0 { // the containers are Compose services
				names = slices.Sorted(maps.Keys(images))
			}
			targets, err := e.parseTargets(cmd, names, func(Target) error { return nil })
			if err != nil {
				return err
			}
			set := func() error { return e.SetImages(cmd.Context(), e.targets, images) }
			return e.run(cmd, "Update the images of", targets, set)
		},
	}
	e.addFlags(cmd)
	return cmd
}

// imageReference matches an image with an optional registry port, tag and digest. It catches the empty variables of a
// script, as in "shop:".
var imageReference = regexp.MustCompile(`^\w[\w.-]*(:\d+)?(/\w[\w.-]*)*(:\w[\w.-]*)?(@\w+:[0-9a-fA-F]{32,})?$`)

// splitImageArgs separates the objects from the images, which it returns by container.
func splitImageArgs(args []string) (names []string, images map[string]string, err error) {
	images = map[string]string{}
	for _, arg := range args {
		container, image, isImage := strings.Cut(arg, "=")
		switch {
		case !isImage && len(images) == 0:
			names = append(names, arg)
		case container == "" || !imageReference.MatchString(image):
			return nil, nil, fmt.Errorf("%q must be CONTAINER=IMAGE, such as app=nginx:1.29", arg)
		case images[container] != "":
			return nil, nil, fmt.Errorf("container %q is given twice", container)
		default:
			images[container] = image
		}
	}
	if len(images) == 0 {
		return nil, nil, errors.New("an image is required: `mainstay set image KIND/NAME CONTAINER=IMAGE`")
	}
	return names, images, nil
}
