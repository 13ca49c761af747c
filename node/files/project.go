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

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// Supports reports whether Project supports a volume's type.
func Supports(v *corev1.Volume) bool {
	return v.ConfigMap != nil || v.Secret != nil || v.DownwardAPI != nil || v.Projected != nil
}

// ResourceResolver returns the value that a container's resourceFieldRef stands for.
type ResourceResolver func(ref *corev1.ResourceFieldSelector) (string, error)

// Project returns the files of a configMap, secret, downwardAPI or projected volume, sorted by path. Errors say what
// is missing, in the kubelet's words, and never contain a value.
func (f *Follower) Project(p *corev1.Pod, v *corev1.Volume, resource ResourceResolver) ([]runtime.File, error) {
	t := projection{pod: p, resource: resource, files: map[string]runtime.File{}}
	t.objects, t.pending = f.mountedBy(p.UID)
	t.tokens = f.Tokens.get(p.UID).tokens.Projected
	switch {
	case v.ConfigMap != nil:
		t.mode = fileMode(v.ConfigMap.DefaultMode, corev1.ConfigMapVolumeSourceDefaultMode)
		t.addConfigMap(v.ConfigMap.Name, v.ConfigMap.Items, v.ConfigMap.Optional)
	case v.Secret != nil:
		t.mode = fileMode(v.Secret.DefaultMode, corev1.SecretVolumeSourceDefaultMode)
		t.addSecret(v.Secret.SecretName, v.Secret.Items, v.Secret.Optional)
	case v.DownwardAPI != nil:
		t.mode = fileMode(v.DownwardAPI.DefaultMode, corev1.DownwardAPIVolumeSourceDefaultMode)
		t.addDownwardAPI(v.DownwardAPI.Items)
	case v.Projected != nil:
		t.mode = fileMode(v.Projected.DefaultMode, corev1.ProjectedVolumeSourceDefaultMode)
		t.addSources(v.Projected.Sources)
	}
	if t.errs != nil {
		return nil, errors.Join(t.errs...)
	}
	sorted := make([]runtime.File, 0, len(t.files))
	for _, name := range slices.Sorted(maps.Keys(t.files)) {
		sorted = append(sorted, t.files[name])
	}
	return sorted, nil
}

// mountedBy returns the objects that a Pod mounts, omitting any that do not exist. pending is as in objectCache.
func (f *Follower) mountedBy(uid types.UID) (objects map[string]object.Object, pending map[string]string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if p := f.pods[uid]; p != nil {
		return f.objectsOf(p), f.cache.pending
	}
	return nil, nil
}

// objectsOf is like mountedBy. The caller holds mu, and must not modify the result.
func (f *Follower) objectsOf(p *podRefs) map[string]object.Object {
	if p.fromOldStore != nil {
		return p.fromOldStore
	}
	objects := map[string]object.Object{}
	for _, key := range p.keys {
		if obj := f.cache.objects[key]; obj != nil {
			objects[key] = obj
		}
	}
	return objects
}

func fileMode(mode *int32, defaultMode int32) os.FileMode {
	return os.FileMode(ptr.Deref(mode, defaultMode))
}

// projection collects the files of one volume.
type projection struct {
	pod      *corev1.Pod
	objects  map[string]object.Object // by kind/namespace/name
	pending  map[string]string
	tokens   []nodeproto.Token
	resource ResourceResolver
	mode     os.FileMode // default for files that set no mode
	files    map[string]runtime.File
	errs     []error
}

func (t *projection) addError(format string, args ...any) {
	t.errs = append(t.errs, fmt.Errorf(format, args...))
}

func (t *projection) addFile(filePath string, mode *int32, data []byte) {
	filePath = path.Clean(filePath)
	t.files[filePath] = runtime.File{Path: filePath, Mode: fileMode(mode, int32(t.mode)), Data: data}
}

func (t *projection) addSources(sources []corev1.VolumeProjection) {
	for _, s := range sources {
		switch {
		case s.ConfigMap != nil:
			t.addConfigMap(s.ConfigMap.Name, s.ConfigMap.Items, s.ConfigMap.Optional)
		case s.Secret != nil:
			t.addSecret(s.Secret.Name, s.Secret.Items, s.Secret.Optional)
		case s.DownwardAPI != nil:
			t.addDownwardAPI(s.DownwardAPI.Items)
		case s.ServiceAccountToken != nil:
			t.addToken(s.ServiceAccountToken)
		default:
			t.addError("this version of the agent does not support one of the volume's sources")
		}
	}
}

func (t *projection) addConfigMap(name string, items []corev1.KeyToPath, optional *bool) {
	key := podspec.Reference{Kind: "ConfigMap", Name: name}.ObjectKey(t.pod.Namespace)
	cm, exists := t.objects[key].(*corev1.ConfigMap)
	if !exists && !ptr.Deref(optional, false) {
		t.addError("configmap %q not found", name)
		return
	}
	data := map[string][]byte{}
	if exists {
		maps.Copy(data, cm.BinaryData)
		for key, text := range cm.Data {
			data[key] = []byte(text)
		}
	}
	t.addItems(data, items, optional, "configmap references non-existent config key: %s")
}

func (t *projection) addSecret(name string, items []corev1.KeyToPath, optional *bool) {
	key := podspec.Reference{Kind: "Secret", Name: name}.ObjectKey(t.pod.Namespace)
	secret, exists := t.objects[key].(*corev1.Secret)
	if why := t.pending[key]; why != "" { // even if it is optional: the files of an earlier value must stay
		t.addError("%s", why)
		return
	}
	if !exists && !ptr.Deref(optional, false) {
		t.addError("secret %q not found", name)
		return
	}
	var data map[string][]byte
	if exists {
		data = secret.Data
	}
	t.addItems(data, items, optional, "references non-existent secret key: %s")
}

// addItems adds the keys listed in items, or all keys if items is empty.
func (t *projection) addItems(data map[string][]byte, items []corev1.KeyToPath, optional *bool, errFormat string) {
	for _, item := range items {
		value, exists := data[item.Key]
		switch {
		case exists:
			t.addFile(item.Path, item.Mode, value)
		case !ptr.Deref(optional, false):
			t.addError(errFormat, item.Key)
		}
	}
	if len(items) > 0 {
		return
	}
	for key, value := range data {
		t.addFile(key, nil, value)
	}
}

func (t *projection) addDownwardAPI(items []corev1.DownwardAPIVolumeFile) {
	for _, item := range items {
		var value string
		var err error
		if item.FieldRef != nil {
			value, err = fieldpath.ExtractFieldPathAsString(t.pod, item.FieldRef.FieldPath)
		} else if item.ResourceFieldRef != nil {
			value, err = t.resource(item.ResourceFieldRef)
		}
		if err != nil {
			t.errs = append(t.errs, err)
			continue
		}
		t.addFile(item.Path, item.Mode, []byte(value))
	}
}

// SecretsOf returns the Secrets that a Pod mounts. The caller must not modify them.
func (f *Follower) SecretsOf(p *corev1.Pod) (secrets []*corev1.Secret) {
	objects, _ := f.mountedBy(p.UID)
	for _, obj := range objects {
		if secret, ok := obj.(*corev1.Secret); ok {
			secrets = append(secrets, secret)
		}
	}
	return secrets
}
