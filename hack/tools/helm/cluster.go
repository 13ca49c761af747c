package main

import (
	"errors"
	"io"
	"net/http"
	"slices"

	"helm.sh/helm/v4/pkg/kube"
	"helm.sh/helm/v4/pkg/kube/fake"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/yaml"
	"k8s.io/cli-runtime/pkg/resource"
	restfake "k8s.io/client-go/rest/fake"
)

// cluster records the objects that Helm applies.
type cluster struct {
	fake.PrintingKubeClient
	objects []object // oldest first
	applied []object // in the current step, in order
}

// Build implements kube.Interface. Helm asks each object's client whether the object belongs to another release.
func (c *cluster) Build(manifest io.Reader, _ bool) (resources kube.ResourceList, err error) {
	client := &restfake.RESTClient{
		NegotiatedSerializer: resource.UnstructuredPlusDefaultContentConfig().NegotiatedSerializer,
		Resp:                 &http.Response{StatusCode: http.StatusNotFound, Body: http.NoBody},
	}
	for decoder := yaml.NewYAMLToJSONDecoder(manifest); ; {
		o := &unstructured.Unstructured{}
		err := decoder.Decode(&o.Object)
		if errors.Is(err, io.EOF) {
			return resources, nil
		}
		if err != nil {
			return nil, err
		}
		if o.Object == nil {
			continue
		}
		resources.Append(&resource.Info{
			Client:    client,
			Mapping:   &meta.RESTMapping{GroupVersionKind: o.GroupVersionKind(), Scope: meta.RESTScopeNamespace},
			Namespace: namespace,
			Name:      o.GetName(),
			Object:    o,
		})
	}
}

// Create implements kube.Interface.
func (c *cluster) Create(resources kube.ResourceList, _ ...kube.ClientCreateOption) (*kube.Result, error) {
	for _, info := range resources {
		o := info.Object.(*unstructured.Unstructured).Object
		c.objects, c.applied = append(c.objects, o), append(c.applied, o)
	}
	return &kube.Result{Created: resources}, nil
}

// Update implements kube.Interface.
func (c *cluster) Update(_, target kube.ResourceList, _ ...kube.ClientUpdateOption) (*kube.Result, error) {
	_, err := c.Create(target)
	return &kube.Result{Updated: target}, err
}

func (c *cluster) lookup(_, kind, _, name string) (object, error) {
	for _, fields := range slices.Backward(c.objects) {
		if o := (unstructured.Unstructured{Object: fields}); o.GetKind() == kind && o.GetName() == name {
			return fields, nil
		}
	}
	return object{}, nil
}
