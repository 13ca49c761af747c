package convert

import (
	"fmt"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// addNamespace adds the project's Namespace.
func (c *converter) addNamespace() {
	namespace := &corev1.Namespace{ObjectMeta: c.meta(c.Namespace)}
	namespace.APIVersion, namespace.Kind = "v1", "Namespace"
	namespace.Namespace = ""
	c.namespace = c.add(namespace, nil)
}

// addWorkloads adds the workload of each Pod.
func (c *converter) addWorkloads() {
	for _, s := range c.services {
		s.container.Name, s.container.Image = s.name, s.Image
		s.container.ImagePullPolicy = corev1.PullIfNotPresent
		s.origins["image"] = s.key.Child("image")
		c.setEnvironment(s)
	}
	for _, s := range c.services {
		if s.pod.owner == s {
			c.addWorkload(s.pod)
		}
	}
}

func (c *converter) addWorkload(p *pod) {
	d := &appsv1.Deployment{ObjectMeta: c.meta(p.owner.name)}
	d.APIVersion, d.Kind = "apps/v1", "Deployment"
	o := c.add(d, p.owner.key)
	spec := &p.template.Spec
	spec.EnableServiceLinks, spec.AutomountServiceAccountToken = ptr.To(false), ptr.To(false)
	for i, s := range p.services {
		spec.Containers = append(spec.Containers, s.container)
		s.options.Annotate(p.template.Annotations, s.name)
		path := fmt.Sprintf("spec.template.spec.containers[%d]", i)
		o.Origins[path] = s.key
		for field, key := range s.origins {
			o.Origins[strings.TrimSuffix(path+"."+field, ".")] = key
		}
	}
	for field, key := range p.origins {
		o.Origins["spec.template."+field] = key
	}
	p.options.Annotate(p.template.Annotations)
	p.annotations[object.RollOnConfigAnnotation] = "true"
	d.Labels, d.Annotations = c.selector(p.owner), p.annotations
	d.Spec.Replicas = ptr.To(int32(p.owner.GetScale()))
	d.Spec.Selector = &metav1.LabelSelector{MatchLabels: c.selector(p.owner)}
	d.Spec.Strategy.Type = appsv1.RecreateDeploymentStrategyType
	d.Spec.Template = p.template
}
