package convert

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/manifest/source/compose/project/projecttest"
)

func convertPlaced(t *testing.T, compose string) Result {
	t.Helper()
	result, err := Convert(t.Context(), projecttest.Read(t, map[string]string{"shop/compose.yaml": compose}),
		object.ClusterSpec{}, Imports{})
	if err != nil {
		t.Fatal(err)
	}
	return result
}

func placedObject[T any](r Result) (value T) {
	for _, o := range r.Objects {
		if value, ok := o.Value.(T); ok {
			return value
		}
	}
	return value
}

func TestNamespaceHoldsPlacementAndTakeover(t *testing.T) {
	const single, volumes = dockeropts.SingleNodeAnnotation, dockeropts.DockerVolumesAnnotation
	const db = "services: {db: {image: db, volumes: [data:/data]}}\n"
	for compose, want := range map[string]map[string]string{
		"services: {db: {image: db}}":                                             nil,
		"services: {db: {image: db, volumes: [/srv:/data]}}":                      {single: "true"},
		"services: {db: {image: db, volumes: [/srv:/d], deploy: {mode: global}}}": nil,
		"services: {db: {image: db}}\nx-mainstay: {node: n1}": {
			dockeropts.ProjectNodeAnnotation: "n1",
		},

		db + "volumes: {data: }":            {volumes: `{"data":{"name":"shop_data"}}`},
		db + "volumes: {data: {name: own}}": {volumes: `{"own":{"name":"own"}}`},
		db + "volumes: {data: {external: true}}": {
			volumes: `{"data":{"name":"data","external":true}}`, single: "true",
		},
		db + "volumes: {data: }\nx-mainstay: {adopt: true}": {
			volumes: `{"data":{"name":"shop_data"}}`, single: "true", dockeropts.AdoptAnnotation: "true",
		},
	} {
		got := placedObject[*corev1.Namespace](convertPlaced(t, compose)).Annotations
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%s\n%s", compose, diff)
		}
	}
}

func TestAdoptNeedsDirectoryForRelativePaths(t *testing.T) {
	const db = "services: {db: {image: db, volumes: [./data:/data]}}\n"
	problems := convertPlaced(t, db+"x-mainstay: {adopt: true}").Problems
	if len(problems) != 1 || !strings.Contains(problems[0].Message, "directory: /srv/shop") {
		t.Errorf("problems = %v, want the remedy", problems)
	}
	d := placedObject[*appsv1.Deployment](convertPlaced(t, db+"x-mainstay: {adopt: true, directory: /old}"))
	if got := d.Spec.Template.Spec.Volumes[0].HostPath; got == nil || got.Path != "/old/data" {
		t.Errorf("hostPath = %v, want /old/data", got)
	}
}

func TestReplicasShareNoImageClaim(t *testing.T) {
	for scale, want := range map[string]bool{"1": true, "2": false} {
		d := placedObject[*appsv1.Deployment](convertPlaced(t, "services: {db: {image: db, scale: "+scale+"}}"))
		if got := dockeropts.IsImageClaim(d.Spec.Template.Annotations, &d.Spec.Template.Spec, "db.image"); got != want {
			t.Errorf("%s replicas: has an image claim: %t", scale, got)
		}
	}
}
