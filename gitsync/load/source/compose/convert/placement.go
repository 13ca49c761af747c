package convert

import (
	"fmt"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/gitsync/load/source/compose/project"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// addPlacement keeps a project on its node, and with the data that Compose has left there.
func (c *converter) addPlacement() {
	c.addTakeover()
	node := c.project.Settings().Node
	if node == "" {
		return
	}
	c.annotateNamespace(object.ProjectNodeAnnotation, node, project.Key{project.ExtensionKey, "node"})
	for _, s := range c.services {
		if spec := &s.pod.template.Spec; s.runsOnEveryNode() { // a DaemonSet chooses its nodes from the template
			if spec.NodeSelector == nil {
				spec.NodeSelector = map[string]string{}
			}
			spec.NodeSelector[corev1.LabelHostname] = node
		}
	}
}

// useHostPath records that a service has data in a directory of its node.
func (c *converter) useHostPath(s *service, key project.Key) {
	if !s.runsOnEveryNode() {
		c.needSingleNode(key)
	}
}

func (s *service) runsOnEveryNode() bool {
	deploy := s.pod.owner.Deploy
	return deploy != nil && deploy.Mode == "global"
}

// needSingleNode keeps all services on one node. Problems point to the first key that needs it.
func (c *converter) needSingleNode(key project.Key) {
	if c.namespace.Value.(*corev1.Namespace).Annotations[object.SingleNodeAnnotation] == "" {
		c.annotateNamespace(object.SingleNodeAnnotation, "true", key)
	}
}

func (c *converter) annotateNamespace(annotation, value string, key project.Key) {
	metav1.SetMetaDataAnnotation(&c.namespace.Value.(*corev1.Namespace).ObjectMeta, annotation, value)
	c.namespace.Origins["metadata.annotations["+annotation+"]"] = key
}

// keepImageVolumes gives each container of a Deployment's Pod a claim for the VOLUMEs of its image. Only a node knows
// whether there are any, so the claim is not declared. Replicas must not share files, and get none.
func (c *converter) keepImageVolumes(p *pod) {
	if p.owner.GetScale() > 1 {
		return
	}
	for i, s := range p.services {
		volume := corev1.Volume{Name: fmt.Sprint("image-volumes-", i)}
		// The name of no other claim has a dot.
		volume.PersistentVolumeClaim = &corev1.PersistentVolumeClaimVolumeSource{ClaimName: s.name + ".image"}
		p.template.Spec.Volumes = append(p.template.Spec.Volumes, volume)
		s.options.ImageVolumes = volume.Name
	}
}
