package convert

import (
	"path"
	"strings"

	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/source/compose/project"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// Resource is something outside a project's namespace that the project uses. Two projects with the same files would
// share it, unless a variable tells them apart.
type Resource struct {
	resourceKind
	Key   project.Key
	Place source.Place

	name       string // it may come from a variable, so no message shows it
	node       string // "" for any
	isExternal bool
	address    string // of a port; "" for all
}

type resourceKind struct{ Noun, Remedy string }

const (
	renameRemedy   = "remove the name, or put ${COMPOSE_PROJECT_NAME} into it"
	variableRemedy = "use a variable that has a different value in each project's envFile"
)

var (
	volumeResource    = resourceKind{"volume", "give it a name with ${COMPOSE_PROJECT_NAME} in it"}
	networkResource   = resourceKind{"network", "give it a name with ${COMPOSE_PROJECT_NAME} in it"}
	modeResource      = resourceKind{"network", "remove network_mode"}
	containerResource = resourceKind{"container name", renameRemedy}
	pathResource      = resourceKind{"directory", "use a named volume, or put ${COMPOSE_PROJECT_NAME} into the path"}
	hostResource      = resourceKind{"host", variableRemedy}
	portResource      = resourceKind{"port", "replace it with x-mainstay.host, or " + variableRemedy}
)

// ClashesWith reports whether two projects would use the same thing.
func (r Resource) ClashesWith(other Resource) bool {
	differ := func(a, b string) bool { return a != "" && b != "" && a != b }
	if r.Noun != other.Noun || differ(r.node, other.node) || differ(r.address, other.address) {
		return false
	}
	if r.resourceKind == pathResource {
		return strings.HasPrefix(r.name+"/", other.name+"/") || strings.HasPrefix(other.name, r.name+"/")
	}
	return r.name == other.name
}

// IsShareable reports whether it is a volume or a network, which any project gets that knows its name.
func (r Resource) IsShareable() bool {
	return r.Noun == volumeResource.Noun || r.Noun == networkResource.Noun
}

// IsNamedAfter reports whether Compose could have derived its name from that of a project.
func (r Resource) IsNamedAfter(project string) bool { return strings.HasPrefix(r.name, project+"_") }

// IsExternal reports whether the project only uses it, and expects that another one declares it.
func (r Resource) IsExternal() bool { return r.isExternal }

// use records a resource of the whole cluster. The result is valid until the next call.
func (r *report) use(kind resourceKind, name string, key project.Key) *Resource {
	r.resources = append(r.resources, Resource{resourceKind: kind, Key: key, Place: r.project.Place(key), name: name})
	return &r.resources[len(r.resources)-1]
}

// useOnNode is like use, for a resource of which each node has its own.
func (r *report) useOnNode(kind resourceKind, name string, key project.Key) *Resource {
	used := r.use(kind, name, key)
	used.node = yamltree.StringOf(r.valueAt(project.Key{project.ExtensionKey, "node"}))
	return used
}

// useNetworks records the networks, the container name and the published ports of a service.
func (r *report) useNetworks(s *service, networks []network) {
	for _, n := range networks {
		if s.pod.owner.NetworkMode == "" {
			r.use(networkResource, n.name, n.key.Child("name")).isExternal = n.isExternal
		} else {
			r.use(modeResource, n.name, n.key)
		}
	}
	if s.NetworkMode == modeHost {
		r.useOnNode(modeResource, modeHost, s.key.Child("network_mode"))
	}
	if s.ContainerName != "" {
		r.useOnNode(containerResource, s.ContainerName, s.key.Child("container_name"))
	}
	for i, port := range s.Ports {
		if port.Published == "" || port.Published == "0" {
			continue
		}
		used := r.useOnNode(portResource, port.Published+"/"+port.Protocol, s.key.Child("ports", i))
		if !isOnAllAddresses(port) {
			used.address = port.HostIP
		}
	}
}

// useMount records a directory outside the cluster's volumes that a service may write to.
func (r *report) useMount(mounted mount) {
	switch share := mounted.options.Share; {
	case mounted.readOnly:
	case share != nil && share.Type != "tmpfs":
		r.use(pathResource, path.Join(share.Device, share.SubPath), mounted.key)
	case mounted.isData && mounted.volume.HostPath != nil:
		r.useOnNode(pathResource, path.Join(mounted.volume.HostPath.Path, mounted.subPath), mounted.key)
	}
}
