package composeview

import (
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// Finder returns an object, or nil if it does not exist.
type Finder func(kind object.Kind, namespace, name string) object.Object

// FinderOf returns a Finder for those objects that belong to Compose projects.
func FinderOf(objects []object.Object) Finder {
	byName := map[[3]string]object.Object{}
	for _, obj := range objects {
		if PartOf(obj) != nil {
			byName[[3]string{object.KindOf(obj).Kind, obj.GetNamespace(), obj.GetName()}] = obj
		}
	}
	return func(kind object.Kind, namespace, name string) object.Object {
		return byName[[3]string{kind.Kind, namespace, name}]
	}
}

// ServiceOf returns Compose's name for the service that a container of a project runs. The Service of the container's
// name has it. Without one, the result is the container's name.
func ServiceOf(namespace, container string, find Finder) string {
	if part := NamedPart(find(object.KindFor[*corev1.Service](), namespace, container)); part != nil {
		return part.Name
	}
	return container
}

// NamedPart returns the service or volume by which users know an object, or nil. obj may be nil. Unlike PartOf, it
// takes the claim for the VOLUMEs of an image for a volume, and a Pod for no service.
func NamedPart(obj object.Object) *Part {
	if obj == nil {
		return nil
	}
	switch part, kind := PartOf(obj), object.KindOf(obj).Kind; {
	case part == nil, kind == "Pod":
	case kind == "PersistentVolumeClaim" && part.Kind != Volume:
		return &Part{Kind: Volume, Project: part.Project, Name: obj.GetName()}
	case part.Kind == Service, part.Kind == Volume:
		return part
	}
	return nil
}

// Argument returns PROJECT/SERVICE, by which commands take a service. It returns "" if the part is no service, or if
// commands would read that as KIND/NAME. p may be nil.
func (p *Part) Argument() string {
	if p == nil || p.Kind != Service {
		return ""
	}
	if _, isKind := object.ByName(p.Project); isKind {
		return ""
	}
	return p.Project + "/" + p.Name
}
