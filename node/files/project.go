package files

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/kubectl/pkg/util/fieldpath"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/node/link"
	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/object"
)

// Holds reports whether Project supports a volume's type.
func Holds(v *corev1.Volume) bool {
	return v.ConfigMap != nil || v.Secret != nil || v.DownwardAPI != nil || v.Projected != nil
}

// Resource returns the value that a container's resourceFieldRef stands for.
type Resource func(ref *corev1.ResourceFieldSelector) (string, error)

// Project returns the files of a configMap, secret, downwardAPI or projected volume, sorted by path. Errors say what is
// missing, in the kubelet's words, and never contain a value.
func (f *Follower) Project(p *corev1.Pod, v *corev1.Volume, resource Resource) ([]runtime.File, error) {
	t := tree{pod: p, resource: resource, files: map[string]runtime.File{}}
	t.objects = f.mountedBy(p.UID)
	t.tokens = f.Tokens.of(p.UID).tokens.Projected
	switch {
	case v.ConfigMap != nil:
		t.mode = fileMode(v.ConfigMap.DefaultMode, corev1.ConfigMapVolumeSourceDefaultMode)
		t.configMap(v.ConfigMap.Name, v.ConfigMap.Items, v.ConfigMap.Optional)
	case v.Secret != nil:
		t.mode = fileMode(v.Secret.DefaultMode, corev1.SecretVolumeSourceDefaultMode)
		t.secret(v.Secret.SecretName, v.Secret.Items, v.Secret.Optional)
	case v.DownwardAPI != nil:
		t.mode = fileMode(v.DownwardAPI.DefaultMode, corev1.DownwardAPIVolumeSourceDefaultMode)
		t.downward(v.DownwardAPI.Items)
	case v.Projected != nil:
		t.mode = fileMode(v.Projected.DefaultMode, corev1.ProjectedVolumeSourceDefaultMode)
		t.sources(v.Projected.Sources)
	}
	if t.missing != nil {
		return nil, errors.Join(t.missing...)
	}
	sorted := make([]runtime.File, 0, len(t.files))
	for _, name := range slices.Sorted(maps.Keys(t.files)) {
		sorted = append(sorted, t.files[name])
	}
	return sorted, nil
}

// mountedBy returns the objects that a Pod mounts, leaving out any that do not exist.
func (f *Follower) mountedBy(uid types.UID) map[string]object.Object {
	f.mu.Lock()
	defer f.mu.Unlock()
	objects := map[string]object.Object{}
	if p := f.pods[uid]; p != nil {
		for _, key := range p.keys {
			if obj := f.known.objects[key]; obj != nil {
				objects[key] = obj
			}
		}
	}
	return objects
}

func fileMode(mode *int32, standard int32) os.FileMode { return os.FileMode(ptr.Deref(mode, standard)) }

// tree collects the files of one volume.
type tree struct {
	pod      *corev1.Pod
	objects  map[string]object.Object // by kind/namespace/name
	tokens   []link.Token
	resource Resource
	mode     os.FileMode // default for files that set no mode
	files    map[string]runtime.File
	missing  []error
}

func (t *tree) lack(format string, args ...any) {
	t.missing = append(t.missing, fmt.Errorf(format, args...))
}

func (t *tree) put(at string, mode *int32, data []byte) {
	at = path.Clean(at)
	t.files[at] = runtime.File{Path: at, Mode: fileMode(mode, int32(t.mode)), Data: data}
}

func (t *tree) sources(sources []corev1.VolumeProjection) {
	for _, s := range sources {
		switch {
		case s.ConfigMap != nil:
			t.configMap(s.ConfigMap.Name, s.ConfigMap.Items, s.ConfigMap.Optional)
		case s.Secret != nil:
			t.secret(s.Secret.Name, s.Secret.Items, s.Secret.Optional)
		case s.DownwardAPI != nil:
			t.downward(s.DownwardAPI.Items)
		case s.ServiceAccountToken != nil:
			t.token(s.ServiceAccountToken)
		default:
			t.lack("this version of the agent does not know one of the sources")
		}
	}
}

func (t *tree) configMap(name string, items []corev1.KeyToPath, optional *bool) {
	key := object.Reference{Kind: "ConfigMap", Name: name}.In(t.pod.Namespace)
	cm, exists := t.objects[key].(*corev1.ConfigMap)
	if !exists && !ptr.Deref(optional, false) {
		t.lack("configmap %q not found", name)
		return
	}
	data := map[string][]byte{}
	if exists {
		maps.Copy(data, cm.BinaryData)
		for key, text := range cm.Data {
			data[key] = []byte(text)
		}
	}
	t.items(data, items, optional, "configmap references non-existent config key: %s")
}

func (t *tree) secret(name string, items []corev1.KeyToPath, optional *bool) {
	key := object.Reference{Kind: "Secret", Name: name}.In(t.pod.Namespace)
	secret, exists := t.objects[key].(*corev1.Secret)
	if !exists && !ptr.Deref(optional, false) {
		t.lack("secret %q not found", name)
		return
	}
	var data map[string][]byte
	if exists {
		data = secret.Data
	}
	t.items(data, items, optional, "references non-existent secret key: %s")
}

// items adds the keys that a volume names, or all if it names none.
func (t *tree) items(data map[string][]byte, items []corev1.KeyToPath, optional *bool, missing string) {
	for _, item := range items {
		value, exists := data[item.Key]
		switch {
		case exists:
			t.put(item.Path, item.Mode, value)
		case !ptr.Deref(optional, false):
			t.lack(missing, item.Key)
		}
	}
	if len(items) > 0 {
		return
	}
	for key, value := range data {
		t.put(key, nil, value)
	}
}

func (t *tree) downward(items []corev1.DownwardAPIVolumeFile) {
	for _, item := range items {
		var value string
		var err error
		if item.FieldRef != nil {
			value, err = fieldpath.ExtractFieldPathAsString(t.pod, item.FieldRef.FieldPath)
		} else if item.ResourceFieldRef != nil {
			value, err = t.resource(item.ResourceFieldRef)
		}
		if err != nil {
			t.missing = append(t.missing, err)
			continue
		}
		t.put(item.Path, item.Mode, []byte(value))
	}
}
