package convert

import (
	"cmp"
	"fmt"
	"maps"
	"strings"
	"time"

	"github.com/compose-spec/compose-go/v2/types"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/netguard"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/manifest/source/compose/project"
)

// The limits of a preview that have no setting.
const (
	maxPreviewServices = 20
	maxPreviewVolumes  = 10
	previewProcesses   = 1024 // of a container
	previewCPUShares   = sharesPerCPU / 8
	previewOOMScore    = 1000 // the kernel kills such processes first
	previewStopTime    = types.Duration(10 * time.Second)
)

// confinePreview removes from a preview's project whatever it would share with production. What cannot be removed, such
// as a host path, is refused later, as for a followed repository.
func (c *converter) confinePreview() {
	p := c.project
	if p.Preview == nil {
		return
	}
	if len(p.Services) > maxPreviewServices {
		c.refuse(object.CodeLimitExceeded, project.Key{"services"}, "a preview has at most %d", maxPreviewServices)
	}
	p.Extensions = nil
	for name := range p.Volumes {
		p.Volumes[name] = types.VolumeConfig{Name: p.Name + "_" + name}
	}
	for name, n := range p.Networks {
		p.Networks[name] = types.NetworkConfig{Name: p.Name + "_" + name, Internal: n.Internal}
	}
	for _, name := range sortedKeys(p.Secrets) {
		c.replaceSecretFile(name)
	}
	for _, name := range sortedKeys(p.Services) {
		s := p.Services[name]
		c.unpublish(&s)
		confineService(&s, p.Preview)
		p.Services[name] = s
	}
}

// replaceSecretFile takes a secret from the previews' variables, because its file is production's.
func (c *converter) replaceSecretFile(name string) {
	if c.project.Secrets[name].Environment != "" {
		return
	}
	variable := strings.ToUpper(strings.NewReplacer("-", "_", ".", "_").Replace(name))
	value := c.project.Preview.Variables[variable]
	if value == "" {
		const text = "a preview gets none of production's secrets: set %s in the previews' envFile"
		c.refuse(object.CodeAdmissionDenied, project.Key{"secrets", name}, text, variable)
	}
	c.project.Secrets[name] = types.SecretConfig{Environment: variable, Content: cmp.Or(value, "refused")}
}

// unpublish turns a service's published ports into exposed ones.
func (c *converter) unpublish(s *types.ServiceConfig) {
	for _, port := range s.Ports {
		protocol := cmp.Or(port.Protocol, "tcp")
		s.Expose = append(s.Expose, fmt.Sprintf("%d/%s", port.Target, protocol))
		if protocol == "tcp" && cmp.Or(port.HostIP, allIPv4) == allIPv4 {
			c.webPorts = append(c.webPorts, webPort{s.Name, int32(port.Target)})
		}
	}
	s.Ports = nil
}

func confineService(s *types.ServiceConfig, preview *project.Preview) {
	for name, value := range preview.Address {
		s.Environment = withEntry(s.Environment, name, &value)
	}
	dropContainerName(s)

	// A pull could move a tag that production uses.
	if s.PullPolicy != types.PullPolicyNever {
		s.PullPolicy = ""
	}
	if s.Build != nil {
		s.Build.Pull = false
	}

	// Other programs on the node act on labels, and the cluster acts on annotations.
	maps.DeleteFunc(s.Labels, func(name, _ string) bool {
		return !isTraefikLabel(name) && !otherGuard.MatchString(name)
	})
	s.Annotations, s.Logging = nil, nil
	for _, name := range priorityUlimits {
		delete(s.Ulimits, name)
	}

	s.SetScale(min(s.GetScale(), 1))
	if s.Deploy != nil && s.Deploy.Mode == "global" {
		s.Deploy.Mode = ""
	}
	if s.StopGracePeriod != nil {
		s.StopGracePeriod = new(min(*s.StopGracePeriod, previewStopTime))
	}
}

// limitPreview gives a container of a preview its share of the memory, and ranks it below all others.
func (b containerBuilder) limitPreview() {
	preview := b.project.Preview
	if preview == nil {
		return
	}
	const mebibyte = 1 << 20
	share := preview.Memory.Value() / int64(len(b.project.Services)) / mebibyte * mebibyte
	memory := min(share, cmp.Or(b.container.Resources.Limits.Memory().Value(), share))
	b.limit(corev1.ResourceMemory, resource.NewQuantity(memory, resource.BinarySI))
	b.limit(corev1.ResourceEphemeralStorage, preview.VolumeSize)
	b.options.MemorySwap, b.options.MemoryReservation = memory, 0
	b.options.CPUShares, b.options.CPUSet = previewCPUShares, ""
	b.options.PidsLimit, b.options.OOMScoreAdj = previewProcesses, new(previewOOMScore)
	b.container.TerminationMessagePolicy = corev1.TerminationMessageFallbackToLogsOnError
}

// restrictPreviewEgress lets a service reach only its own preview, and the internet unless it is internal.
func restrictPreviewEgress(p *networkingv1.NetworkPolicy, isInternal bool) {
	peers := []networkingv1.NetworkPolicyPeer{{PodSelector: &metav1.LabelSelector{}}}
	if !isInternal {
		internet := &networkingv1.IPBlock{CIDR: "0.0.0.0/0", Except: netguard.InternalRanges()}
		peers = append(peers, networkingv1.NetworkPolicyPeer{IPBlock: internet})
	}
	p.Annotations = map[string]string{dockeropts.BlocksExcludePodsAnnotation: "true"}
	p.Spec.PolicyTypes = append(p.Spec.PolicyTypes, networkingv1.PolicyTypeEgress)
	p.Spec.Egress = []networkingv1.NetworkPolicyEgressRule{{To: peers}}
}

// limitPreviewVolumes gives each claim of a preview its size and its first data.
func (c *converter) limitPreviewVolumes() {
	preview, count := c.project.Preview, 0
	for _, o := range c.objects {
		claim, isClaim := o.Value.(*corev1.PersistentVolumeClaim)
		if preview == nil || !isClaim {
			continue
		}
		count++
		if count == maxPreviewVolumes+1 {
			c.refuse(object.CodeLimitExceeded, o.Origins[""], "a preview has at most %d volumes", maxPreviewVolumes)
		}
		delete(claim.Annotations, dockeropts.SizeAnnotation)
		claim.Spec.Resources.Requests[corev1.ResourceStorage] = *preview.VolumeSize
		if from := preview.Restored[claim.Name]; from != "" {
			claim.Spec.DataSourceRef = &corev1.TypedObjectReference{
				APIGroup:  new(object.GroupVersion.Group),
				Kind:      "Backup",
				Namespace: &from,
				Name:      claim.Name,
			}
		}
	}
}
