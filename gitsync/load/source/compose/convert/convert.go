// Package convert turns a Compose project into Kubernetes objects. Start at Convert.
package convert

import (
	"context"
	"fmt"

	"github.com/compose-spec/compose-go/v2/types"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/gitsync/load/source"
	"github.com/mainstay-cluster/mainstay/gitsync/load/source/compose/project"
	"github.com/mainstay-cluster/mainstay/gitsync/load/yamltree"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// Result is what a project becomes.
type Result struct {
	Namespace string
	Objects   []*Object
	Problems  []object.Problem
	Notes     []source.Finding
}

// Object is a generated object, with the keys that it comes from.
type Object struct {
	Value any // marshals to a manifest, with apiVersion and kind
	// Origins has the key for a field path, as yamltree.Value.Lookup takes it. A field that is missing has the key of
	// its closest ancestor. The path of the whole object is "".
	Origins map[string]project.Key
}

// converter is the state of one call of Convert.
type converter struct {
	Result
	project  *project.Project
	cluster  object.ClusterSpec
	services []*service // sorted by name

	namespace     *Object
	dockerVolumes map[string]object.DockerVolume // by claim
	reported      []project.Key                  // the keys with a problem or a note
	traefik       traefikSetup
}

// service is a Compose service, and the container that it becomes.
type service struct {
	types.ServiceConfig
	key       project.Key // services, NAME
	name      string      // of its container, and of its workload if it has one
	pod       *pod        // shared with the services whose network it uses
	container corev1.Container
	options   object.ContainerOptions
	origins   map[string]project.Key // by field path below the container

	written      *yamltree.Value // its keys, without defaults
	variables    *Object         // the Secret with its secret variables, or nil
	dependencies []dependency
	hostPath     project.Key // the first directory of the node that holds its data, or nil
	mustComplete bool        // another service waits for it to complete
}

// pod is the Pod template of a workload.
type pod struct {
	owner    *service               // the service that the workload is named after
	services []*service             // the owner first
	template corev1.PodTemplateSpec // has labels and annotations, but gets its containers and options last
	options  object.PodOptions
	// annotations are those of the workload.
	annotations map[string]string
	origins     map[string]project.Key // by field path below the template

	writesHostPath bool // a service may change data in a directory of the node
}

// Convert returns the objects of a project. An error means that the repository could not be read.
func Convert(ctx context.Context, p *project.Project, cluster object.ClusterSpec) (Result, error) {
	c := &converter{project: p, cluster: cluster}
	c.Namespace = Namespace(p.Name)
	c.addNamespace()
	if err := c.skipTraefik(ctx); err != nil {
		return Result{}, err
	}
	c.listServices()
	if err := c.addMounts(ctx); err != nil {
		return Result{}, err
	}
	c.addPlacement()
	c.addNetworks()
	c.addRoutes()
	c.addWorkloads()
	c.checkKeys()
	return c.Result, nil
}

// selector returns the labels that select the Pods of a service.
func (c *converter) selector(s *service) map[string]string {
	return map[string]string{
		object.ComposeProjectLabel: labelValue(c.project.Name),
		object.ComposeServiceLabel: labelValue(s.pod.owner.Name),
	}
}

// meta returns the metadata of a generated object.
func (c *converter) meta(name string) metav1.ObjectMeta {
	labels := map[string]string{object.ComposeProjectLabel: labelValue(c.project.Name)}
	return metav1.ObjectMeta{Namespace: c.Namespace, Name: name, Labels: labels}
}

// Namespace returns the namespace of the project with this name.
func Namespace(name string) string { return objectName(name) }

// add adds an object that comes from a key.
func (c *converter) add(value any, key project.Key) *Object {
	o := &Object{Value: value, Origins: map[string]project.Key{"": key}}
	c.Objects = append(c.Objects, o)
	return o
}

// refuse rejects the project because of a key. The message follows the key, and says what to do.
func (c *converter) refuse(code object.ProblemCode, key project.Key, format string, args ...any) {
	problem := c.project.Place(key).Problem(code, "%s: %s", key, fmt.Sprintf(format, args...))
	c.Problems, c.reported = append(c.Problems, problem), append(c.reported, key)
}

// note tells the user about a key. Equal messages share one note.
func (c *converter) note(code object.ProblemCode, key project.Key, format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	note := c.project.Place(key).Problem(code, "%s: %s", key, text)
	c.Notes = append(c.Notes, source.Finding{Note: note, Cause: text})
	c.reported = append(c.reported, key)
}
