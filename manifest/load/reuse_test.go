package load_test

import (
	"fmt"
	"reflect"
	"strings"
	"sync"
	"testing"

	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/loadtest"
)

// A tree that is too large is also rejected when the cache knows its files.
func TestCachedFilesCountTowardTreeLimit(t *testing.T) {
	files := map[string]string{}
	for f := range 40 {
		files[fmt.Sprintf("%02d.yaml", f)] = loadtest.ConfigMap(fmt.Sprint("c", f)) + "#" + strings.Repeat("x",
			1<<20-100)
	}
	var l load.Loader
	r := loadtest.NewRepo(t)
	tree := r.At(r.Files(files), "")
	cold := loadtest.Describe(t, &l, tree)
	warm := loadtest.Describe(t, &l, tree)
	want := "32.yaml:1:1: with this file, the manifests total more than 33554432 bytes: " +
		"the remaining files were not read\n"
	if cold != want || warm != want {
		t.Errorf("cold %s\nwarm %s", cold, warm)
	}
}

// Loaded objects are shared, so reading them must not change them. A Quantity would store its text when it is first
// asked for it.
func TestLoadedObjectIsNotModifiedByReads(t *testing.T) {
	text := loadtest.PodWith("env: [{name: A, valueFrom: {resourceFieldRef: {resource: limits.cpu, divisor: 1m}}}]") +
		"  volumes: [{name: v, emptyDir: {medium: Memory, sizeLimit: 2048Ki}}]\n"
	set, problems := loadtest.Load(t, map[string]string{"p.yaml": text})
	if len(problems) > 0 {
		t.Fatal(problems)
	}
	obj := set.Objects[0].Object
	before := obj.DeepCopyObject()
	if _, err := obj.(interface{ Marshal() ([]byte, error) }).Marshal(); err != nil {
		t.Fatal(err)
	}
	if !reflect.DeepEqual(before, obj) {
		t.Error("marshalling the object changed it")
	}
}

func TestLoaderIsSafeForConcurrentUse(t *testing.T) {
	files := map[string][]byte{}
	for i := range 50 {
		files[fmt.Sprint(i, ".yaml")] = []byte(loadtest.Numbered(loadtest.DeploymentYAML, i))
	}
	var l load.Loader
	want := loadtest.Describe(t, new(load.Loader), load.Files(files, ""))
	var group sync.WaitGroup
	for range 4 {
		group.Go(func() {
			set, problems, err := l.Load(t.Context(), load.Files(files, ""))
			if err != nil || len(problems) > 0 {
				t.Error(problems, err)
			}
			for _, o := range set.Objects {
				if _, err := o.Object.(interface{ Marshal() ([]byte, error) }).Marshal(); err != nil {
					t.Error(err)
				}
			}
		})
	}
	group.Wait()
	if got := loadtest.Describe(t, &l, load.Files(files, "")); got != want {
		t.Error("the shared loader and a new loader return different results")
	}
}
