package lookup

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/cli/client"
	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
)

// findByContainerName returns the service whose containers get a name in Docker. objects must have the Services and the
// workloads. A namespace other than "default" limits the search.
func findByContainerName(objects []object.Object, name, namespace string) (found Match, err error) {
	isAnywhere := cmp.Or(namespace, metav1.NamespaceDefault) == metav1.NamespaceDefault
	var services []string
	for _, obj := range objects {
		svc, _ := obj.(*corev1.Service)
		if !dockeropts.HasServiceNames(svc) || !isAnywhere && svc.Namespace != namespace {
			continue
		}
		names, _ := dockeropts.ServiceNamesOf(svc) // the loader has validated them
		if !names.Containers.Has(name) {
			continue
		}
		if s := serviceBehind(svc, objects); s.Object != nil {
			part := composeview.PartOf(svc)
			found, services = s, append(services, fullName(part.Project, part.Name, svc.Namespace))
			found.isReplica = names.Containers.Numbered != ""
		}
	}
	if len(services) > 1 {
		const text = "several services have the container name %s: specify %s"
		return Match{}, fmt.Errorf(text, name, strings.Join(services, " or "))
	}
	return found, nil
}

// serviceBehind returns the Compose service that a headless Service has the names of.
func serviceBehind(svc *corev1.Service, objects []object.Object) Match {
	for _, obj := range objects {
		isCandidate := obj.GetNamespace() == svc.Namespace && composeview.PartOf(svc) != nil
		if isCandidate && composeview.ContainerOf(obj, svc.Name) == svc.Name {
			return Match{Object: obj, Container: svc.Name}
		}
	}
	return Match{}
}

// findReplica adds to the match of a numbered container name the Pod that has it.
func findReplica(ctx context.Context, c *client.Client, found Match, name string) (Match, error) {
	query := url.Values{"labelSelector": {object.ComposeServiceLabel}}
	pods, _, err := client.List[*corev1.Pod](ctx, c, found.Object.GetNamespace(), query)
	for _, pod := range pods {
		if dockeropts.AssignedNames(pod)[found.Container].Name == name {
			found.pod = pod.Name
			return found, nil
		}
	}
	if !strings.HasSuffix(name, "-1") { // the first name also stands for a service that has no container yet
		found = Match{}
	}
	return found, client.FirstUnexpected(err)
}
