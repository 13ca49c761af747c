package node

import (
	"context"
	"maps"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/kubernetes/pkg/kubelet/envvars"
)

// serviceListWait is how long a container's start waits for the list of Services. After that, the container starts with
// its last environment, or without Services if it never ran.
const serviceListWait = 5 * time.Second

// apiService is the Service, in the default namespace, that every container gets variables for.
const apiService = "kubernetes"

// linkedServices returns the Services that a Pod's containers get variables for. known is false if the list of Services
// has not arrived within serviceListWait.
func (w *podWorker) linkedServices(ctx context.Context, pod *corev1.Pod) (services []*corev1.Service, known bool) {
	ctx, cancel := context.WithTimeout(ctx, serviceListWait)
	defer cancel()
	select {
	case <-w.routes.Known():
	case <-ctx.Done():
		return nil, false
	}
	own, _ := w.routes.Services(pod.Namespace)
	defaults, _ := w.routes.Services(metav1.NamespaceDefault)
	return selectLinkedServices(pod, own, defaults), true
}

// selectLinkedServices returns the Services that a Pod's containers get variables for, ordered by name: the API Service
// from the default namespace, and the Services in the Pod's own namespace unless the Pod opts out.
func selectLinkedServices(pod *corev1.Pod, own, defaults []*corev1.Service) []*corev1.Service {
	byName := map[string]*corev1.Service{}
	for _, svc := range defaults {
		if svc.Name == apiService {
			byName[svc.Name] = svc
		}
	}
	if pod.Spec.EnableServiceLinks == nil || *pod.Spec.EnableServiceLinks {
		for _, svc := range own {
			byName[svc.Name] = svc
		}
	}
	services := make([]*corev1.Service, 0, len(byName))
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		services = append(services, byName[name])
	}
	return services
}

// linkVariables returns the variables that Kubernetes sets for Services, including the Docker-style link variables.
func linkVariables(services []*corev1.Service) []corev1.EnvVar {
	hasNoPort := func(svc *corev1.Service) bool { return len(svc.Spec.Ports) == 0 } // FromServices needs a port
	return envvars.FromServices(slices.DeleteFunc(slices.Clone(services), hasNoPort))
}
