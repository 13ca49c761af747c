package decode

import (
	"encoding/base64"
	"strings"

	corev1 "k8s.io/api/core/v1"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/encrypted"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// normalize sets a missing namespace, and moves a Secret's stringData to data. It does so in obj and in v, because v
// becomes Declared.
func normalize(kind object.Kind, obj object.Object, v *yamltree.Value) {
	obj.GetObjectKind().SetGroupVersionKind(kind.GroupVersionKind)
	if kind.Namespaced && obj.GetNamespace() == "" {
		obj.SetNamespace(corev1.NamespaceDefault)
		if meta := v.Get("metadata"); meta != nil && meta.Type == yamltree.Object {
			v.Set("metadata", meta.With("namespace", yamltree.NewString(corev1.NamespaceDefault, meta.Position)))
		}
	}
	if secret, ok := obj.(*corev1.Secret); ok {
		foldStringData(secret, v)
	}
}

// foldStringData moves a Secret's stringData to data. As in Kubernetes, stringData wins if both have the same key.
func foldStringData(secret *corev1.Secret, v *yamltree.Value) {
	if len(secret.StringData) == 0 {
		return
	}
	data := &yamltree.Value{Type: yamltree.Object, Position: v.Get("stringData").Position}
	if existing := v.Get("data"); existing != nil && existing.Type == yamltree.Object {
		data = yamltree.CloneOf(existing)
	}
	if secret.Data == nil {
		secret.Data = make(map[string][]byte, len(secret.StringData))
	}
	index := make(map[string]int, len(data.Keys))
	for i, k := range data.Keys {
		index[k.Name] = i
	}
	texts := v.Get("stringData")
	for i, k := range texts.Keys {
		secret.Data[k.Name] = []byte(secret.StringData[k.Name])
		encoded := base64.StdEncoding.EncodeToString([]byte(secret.StringData[k.Name]))
		item := yamltree.NewString(encoded, texts.Items[i].Position)
		if digest := texts.Items[i].Encrypted; digest != nil { // the same text in data would be another value
			item.Encrypted = new(encrypted.Digest("stringData " + *digest))
		}
		if j, has := index[k.Name]; has {
			data.Items[j] = item
			continue
		}
		data.Keys = append(data.Keys, k)
		data.Items = append(data.Items, item)
	}
	secret.StringData = nil
	v.Set("data", data)
	v.Remove("stringData")
}

// primeQuantities makes obj safe for concurrent readers. A Quantity behind a pointer caches its string form on first
// use, so primeQuantities fills the cache before obj is shared.
func primeQuantities(obj object.Object) {
	if sized, ok := obj.(interface{ Size() int }); ok {
		sized.Size()
	}
}

// upgradeGatewayAPI converts a Gateway API object from v1beta1 to v1, which has the same fields. It returns other
// objects unchanged.
func upgradeGatewayAPI(v *yamltree.Value) *yamltree.Value {
	version := v.Get("apiVersion")
	if yamltree.StringOf(version) != gatewayv1.GroupName+"/v1beta1" {
		return v
	}
	return v.With("apiVersion", yamltree.NewString(gatewayv1.GroupVersion.String(), version.Position))
}

// upgradeAutoscaler converts an autoscaler from autoscaling/v1 or v2beta2 to v2. It returns other objects unchanged.
func upgradeAutoscaler(v *yamltree.Value) *yamltree.Value {
	version := v.Get("apiVersion")
	from := yamltree.StringOf(version)
	isOld := from == "autoscaling/v1" || from == "autoscaling/v2beta2"
	if !isOld || yamltree.StringOf(v.Get("kind")) != "HorizontalPodAutoscaler" {
		return v
	}
	v = v.With("apiVersion", yamltree.NewString("autoscaling/v2", version.Position))
	const cpuField = "targetCPUUtilizationPercentage"
	key, percent := v.Get("spec").Find(cpuField)
	if from != "autoscaling/v1" || percent == nil || v.Get("spec").Get("metrics") != nil {
		return v
	}
	spec := v.Get("spec").WithoutKeys(cpuField)
	if percent.Type != yamltree.Null {
		spec.Set("metrics", cpuMetrics(percent, key.Position))
	}
	v.Set("spec", spec)
	return v
}

// keepOneReplica returns an autoscaler with 1 in place of minReplicas: 0. It returns other objects unchanged.
func (d *Decoder) keepOneReplica(kind object.Kind, v *yamltree.Value) *yamltree.Value {
	if kind.Kind != "HorizontalPodAutoscaler" {
		return v
	}
	lowest := v.Get("spec").Get("minReplicas")
	if lowest == nil || string(lowest.AppendJSON(nil)) != "0" {
		return v
	}
	const text = "0 is not supported, so 1 applies: one Pod keeps running, whatever the metrics say"
	d.noteAt(v, "spec.minReplicas", Note{Message: text})
	one := *lowest
	one.Text = "1"
	return v.With("spec", v.Get("spec").With("minReplicas", &one))
}

// cpuMetrics returns the value of spec.metrics for a target of cpu utilization, as if it were written at one position.
func cpuMetrics(percent *yamltree.Value, pos yamltree.Position) *yamltree.Value {
	tagged := func(key, text, field string, content *yamltree.Value) *yamltree.Value {
		v := &yamltree.Value{Type: yamltree.Object, Position: pos}
		v.Set(key, yamltree.NewString(text, pos))
		v.Set(field, content)
		return v
	}
	target := tagged("type", "Utilization", "averageUtilization", percent)
	metric := tagged("type", "Resource", "resource", tagged("name", "cpu", "target", target))
	return &yamltree.Value{Type: yamltree.List, Position: pos, Items: []*yamltree.Value{metric}}
}

// nameHookJob names a hook Job that has a generateName but no name. The name is derived from generateName and never
// changes. Argo CD and Helm need a new name for each run, whereas Mainstay replaces the Job.
func nameHookJob(kind object.Kind, v *yamltree.Value) *yamltree.Value {
	meta := v.Get("metadata")
	prefix := meta.Get("generateName")
	annotations := meta.Get("annotations")
	isHook := kind.Kind == "Job" && (annotations.Get(object.ArgoHook) != nil || annotations.Get(object.HelmHook) != nil)
	if !isHook || yamltree.StringOf(prefix) == "" || meta.Get("name") != nil {
		return v
	}
	name := yamltree.NewString(strings.TrimRight(prefix.Text, "-."), prefix.Position)
	return v.With("metadata", meta.WithoutKeys("generateName").With("name", name))
}
