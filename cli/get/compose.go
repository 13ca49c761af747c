package get

import (
	"context"
	"net/url"
	"strings"

	"github.com/spf13/cobra"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cli/client"
	"github.com/mainstay-cluster/mainstay/cli/ps"
	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// printCompose prints the lists that Compose has, and reports whether the arguments ask for one. It comes after the
// kinds, because a custom one may be called volumes or projects.
func (o *getOptions) printCompose(cmd *cobra.Command, args []string) (isCompose bool, err error) {
	if len(args) == 0 || o.needsObjects() {
		return false, nil
	}
	noun := strings.TrimSuffix(args[0], "s")
	c, err := o.Open()
	if err != nil {
		return noun == composeview.Volume || noun == composeview.Project, err
	}
	lister := ps.NewLister(cmd, c, &o.Connection, o.output)
	switch noun {
	case composeview.Volume:
		return true, lister.Volumes(args[1:])
	case composeview.Service: // with PROJECT/SERVICE
		return o.meansComposeServices(cmd.Context(), c, args) && lister.Services(args[1:]) == nil, nil
	case composeview.Project:
		return true, lister.Projects(args[1:])
	}
	for _, list := range []func([]string) error{lister.Services, lister.Volumes} {
		if o.hasPods(cmd.Context(), c, object.ComposeProjectLabel) && list(args) == nil {
			return true, nil
		}
	}
	return false, nil
}

// needsObjects reports whether a flag applies only to the objects of the API.
func (o *getOptions) needsObjects() bool {
	hasFilter := o.selector != "" || o.fieldSelector != "" || o.at != ""
	hasColumns := o.showLabels || o.output.String() == "name" || o.output.String() == "wide"
	return hasFilter || hasColumns || o.watch
}

// meansComposeServices reports whether `get services` is for a person, and the cluster has only those of Compose.
// `get svc` always lists the objects.
func (o *getOptions) meansComposeServices(ctx context.Context, c *client.Client, args []string) bool {
	if strings.TrimSuffix(args[0], "s") != composeview.Service || o.needsObjects() || o.output.IsStructured() {
		return false
	}
	const project = object.ComposeProjectLabel
	return o.hasPods(ctx, c, project) && !o.hasPods(ctx, c, "!"+project)
}

// hasPods reports whether the user sees a Pod with certain labels.
func (o *getOptions) hasPods(ctx context.Context, c *client.Client, selector string) bool {
	query := url.Values{"labelSelector": {selector}, "limit": {"1"}}
	pods, _, _ := client.List[*corev1.Pod](client.WithOptionalReads(ctx), c, composeview.NameOf(o.Namespace), query)
	return len(pods) > 0
}
