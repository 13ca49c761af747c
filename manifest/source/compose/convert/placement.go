package convert

import (
	"fmt"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/manifest/source/compose/project"
)

// addPlacement keeps a project on its node, and with the data that Compose has left there.
func (c *converter) addPlacement() {
	c.addTakeover()
	node := c.project.Settings().Node
	if node != "" {
		c.annotateNamespace(dockeropts.ProjectNodeAnnotation, node, project.Key{project.ExtensionKey, "node"})
	}
	for _, s := range c.all {
		switch spec, isGlobal := &s.pod.template.Spec, s.pod.kind() == "DaemonSet"; {
		case isGlobal && node != "": // A DaemonSet chooses its nodes from the template.
			spec.NodeSelector = labels.Merge(spec.NodeSelector, labels.Set{corev1.LabelHostname: node})
		case !isGlobal && s.hostPath != nil:
			c.needSingleNode(s.hostPath)
		}
	}
}

// keepImageVolumes gives each container of a Deployment's Pod a claim for the VOLUMEs of its image. Only a node knows
// whether there are any, so the claim is not declared. Replicas must not share files, and get none.
func (p *pod) keepImageVolumes() {
	if p.kind() != "Deployment" || p.owner.GetScale() > 1 {
		return
	}
	for i, s := range p.services {
		volume := claimVolume(fmt.Sprint("image-volumes-", i), s.name+composeview.ImageClaimSuffix)
		p.template.Spec.Volumes = append(p.template.Spec.Volumes, volume)
		s.options.ImageVolumes = volume.Name
	}
}
