package webui_test

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"slices"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/cronspec"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
)

// condition is how a web application of demo is doing.
type condition int

const (
	steady   condition = iota
	rolling            // its third Pod is starting
	crashing           // its first Pod keeps crashing
	crashed            // all its Pods keep crashing
)

func minutesAgo(n int) metav1.Time {
	return metav1.NewTime(time.Now().Add(time.Duration(-n) * time.Minute))
}

// demo returns a cluster with every kind that the page shows. mood is "healthy", "rolling" or "broken".
func demo(t testing.TB, mood string) []object.Object {
	settings := &object.Cluster{ObjectMeta: meta("", "production", nil)}
	settings.Status = object.ClusterStatus{Repo: "github.com:shop/deploy.git", Branch: "main", Level: object.Level}
	settings.Status.Revision, settings.Status.Head = commitHash(5)[:12], commitHash(5)
	phase, message := object.RevisionConverged, ""
	checkout, lostNode := steady, node("node-3")
	switch mood {
	case "rolling":
		checkout = rolling
		phase, message = object.RevisionActive, "Deployment shop/checkout: 2 of 3 Pods are ready"
	case "broken":
		checkout = crashed
		phase, message = object.RevisionFailed, "Deployment shop/checkout: no progress for 10m"
		lostNode.Status.Conditions[0] = corev1.NodeCondition{
			Type:               corev1.NodeReady,
			Status:             corev1.ConditionUnknown,
			LastTransitionTime: minutesAgo(14),
		}
	}
	storefront := site("shop", "shop.example.com", "/", "storefront", "/api/catalog", "catalog")
	storefront.Spec.TLS[0].SecretName = "shop.example.com"
	return slices.Concat(
		[]object.Object{
			settings, node("node-1"), node("node-2"), lostNode, server(1), server(2), server(3),
			revision(3, "Declare the shop", object.RevisionConverged, ""),
			revision(4, "Add the search index", object.RevisionConverged, ""),
			revision(5, "Release checkout 2.4", phase, message),
			recordedPlan(t, 3, nil, change(nil, deployment("shop", "checkout", "2.3"))),
			recordedPlan(t, 4, nil), release(t),
			storefront, certificate(t, "shop", "shop.example.com"),
			site("shop", "pay.example.com", "/", "checkout"),
			site("wiki", "wiki.example.com", "/", "wiki"),
			site("monitoring", "grafana.example.com", "/", "grafana"),
			cronJob("shop", "backup", mood == "broken"),
		},
		nodePool(),
		webApp("shop", "checkout", "2.4", checkout), webApp("shop", "storefront", "5.12.0", steady),
		webApp("shop", "catalog", "1.9", steady), webApp("data", "search", "7.1", steady),
		webApp("monitoring", "grafana", "11.3", steady),
		database("shop", "db", node("node-1")), database("wiki", "wiki", lostNode))
}

// nodePool returns a pool with a machine that is on its way.
func nodePool() []object.Object {
	pool := &object.NodePool{ObjectMeta: meta("", "workers", nil)}
	pool.Spec = object.NodePoolSpec{Name: pool.Name, Max: new(int32(10))}
	pool.Status.Machines = 1
	machine := &object.Machine{ObjectMeta: meta("", "workers-4f2a91-x7k2b", nil)}
	machine.Spec.Pool = pool.Name
	machine.Status = object.MachineStatus{Phase: object.MachineCreating, Message: "Pods fit on no node"}
	return []object.Object{pool, machine}
}

// backupAndMove returns the backups of the shop's database, and a task that moves it.
func backupAndMove() []object.Object {
	backup := &object.Backup{ObjectMeta: meta("shop", "data-db-0", nil)}
	backup.UID += "-backup"
	backup.Status.Backup.Snapshot = &object.BackupSnapshot{
		ID: "4f2a91c0", Time: minutesAgo(300), Bytes: 12 << 30, Consistency: object.ConsistencyPointInTime,
	}
	backup.Status.Verify.Snapshot = &object.BackupSnapshot{ID: "9be01d77", Time: minutesAgo(3 * 24 * 60)}
	move := &object.VolumeTask{ObjectMeta: meta("shop", "transfer.data-db-0", nil)}
	move.Spec = object.VolumeTaskSpec{Type: object.TaskMove, Claim: "data-db-0", Step: object.StepCopy, Node: "node-2"}
	move.Status = object.VolumeTaskStatus{DoneBytes: 5 << 30, TotalBytes: 13 << 30}
	return []object.Object{backup, move}
}

// startUpgraded is like start, for objects that need the newest storage format level and include no Cluster.
func startUpgraded(t testing.TB, objects ...object.Object) *cluster {
	settings := &object.Cluster{ObjectMeta: meta("", "other", nil), Status: object.ClusterStatus{Level: object.Level}}
	return start(t, append([]object.Object{settings}, objects...)...)
}

func server(i int) *object.Server {
	s := &object.Server{ObjectMeta: meta("", fmt.Sprint("node-", i), nil)}
	s.Spec = object.ServerSpec{Address: fmt.Sprintf("192.0.2.%d:7443", i), Version: "v1.4.0", Level: object.Level}
	return s
}

func template(name, version string) corev1.PodTemplateSpec {
	t := deployment("", name, version).Spec.Template
	t.Labels = map[string]string{"app": name}
	return t
}

// service returns a Service with its EndpointSlice.
func service(namespace, name string, isReady bool) []object.Object {
	slice := &discoveryv1.EndpointSlice{ObjectMeta: meta(namespace, name+"-slice", nil)}
	slice.Labels, slice.Ports = map[string]string{discoveryv1.LabelServiceName: name}, []discoveryv1.EndpointPort{{}}
	slice.Endpoints = []discoveryv1.Endpoint{{Conditions: discoveryv1.EndpointConditions{Ready: &isReady}}}
	svc := &corev1.Service{ObjectMeta: meta(namespace, name, nil), Spec: corev1.ServiceSpec{
		Selector:  map[string]string{"app": name},
		ClusterIP: fmt.Sprint("10.96.0.", hashOf(name)[0]),
		Ports:     []corev1.ServicePort{{Port: 80}},
	}}
	svc.UID += "-service"
	return []object.Object{svc, slice}
}

// webApp returns a Deployment with three Pods, its manifest, its Service and an Event.
func webApp(namespace, name, version string, c condition) []object.Object {
	objects := app(namespace, name, 5, "")
	d, rs, declared := objects[0].(*appsv1.Deployment), objects[1].(*appsv1.ReplicaSet), objects[5].(*object.Source)
	d.Spec.Selector = &metav1.LabelSelector{MatchLabels: map[string]string{"app": name}}
	d.Spec.Template, rs.Spec.Template = template(name, version), template(name, version)
	declared.Spec.Declared, _ = json.Marshal(map[string]any{
		"apiVersion": "apps/v1",
		"kind":       "Deployment",
		"metadata":   map[string]string{"name": name, "namespace": namespace},
		"spec":       d.Spec,
	})
	for i := 1; i <= 3; i++ {
		crash := ""
		if c == crashed || c == crashing && i == 1 {
			crash = "fatal error: out of memory: 134217728 bytes in use"
		}
		p := pod(rs, i, crash)
		p.Labels, p.Spec.Containers = rs.Spec.Template.Labels, rs.Spec.Template.Spec.Containers
		p.Spec.NodeName, p.CreationTimestamp = fmt.Sprint("node-", i%2+1), minutesAgo(23)
		for _, status := range p.Status.ContainerStatuses {
			status.LastTerminationState.Terminated.Reason = "OOMKilled"
		}
		if c == rolling && i == 3 {
			p.CreationTimestamp, p.Status = minutesAgo(0), corev1.PodStatus{Phase: corev1.PodPending}
			d.Status.UpdatedReplicas--
		}
		if len(p.Status.Conditions) == 0 {
			d.Status.ReadyReplicas--
			d.Status.AvailableReplicas--
		}
		objects[1+i] = p
	}
	scaled := event(d, corev1.EventTypeNormal, "ScalingReplicaSet", "Scaled up replica set "+rs.Name+" to 3")
	if c >= crashing {
		const message = "Back-off restarting container main"
		objects = append(objects, event(objects[2], corev1.EventTypeWarning, "BackOff", message))
	}
	return append(append(objects, scaled), service(namespace, name, c != crashed)...)
}

func event(about object.Object, eventType, reason, message string) *corev1.Event {
	e := &corev1.Event{ObjectMeta: meta(about.GetNamespace(), about.GetName()+"."+reason, nil)}
	e.InvolvedObject = corev1.ObjectReference{
		APIVersion: object.KindOf(about).GroupVersion().String(),
		Kind:       object.KindOf(about).Kind,
		Namespace:  about.GetNamespace(),
		Name:       about.GetName(),
		UID:        about.GetUID(),
	}
	e.Type, e.Reason = eventType, reason
	e.Message, e.LastTimestamp = message, minutesAgo(len(reason))
	return e
}

// database returns a StatefulSet with one Pod, its Service, and its volume on a node.
func database(namespace, name string, on *corev1.Node) []object.Object {
	set := &appsv1.StatefulSet{ObjectMeta: meta(namespace, name, nil)}
	set.UID += "-set"
	set.Spec = appsv1.StatefulSetSpec{Replicas: new(int32(1)), Template: template(name, "17.2")}
	set.Status = appsv1.StatefulSetStatus{ObservedGeneration: 1, Replicas: 1, UpdatedReplicas: 1}
	claim := &corev1.PersistentVolumeClaim{ObjectMeta: meta(namespace, "data-"+name+"-0", nil)}
	claim.Spec = corev1.PersistentVolumeClaimSpec{VolumeName: "pv-" + name, StorageClassName: new("local")}
	claim.Status.Phase = corev1.ClaimBound
	claim.Status.Capacity = corev1.ResourceList{"storage": resource.MustParse("20Gi")}
	volume := &corev1.PersistentVolume{ObjectMeta: meta("", claim.Spec.VolumeName, nil)}
	volume.Spec.ClaimRef = &corev1.ObjectReference{Namespace: namespace, Name: claim.Name, UID: claim.UID}
	volume.Spec.NodeAffinity, volume.Status.Phase = provision.VolumeAffinityFor(on.Name), corev1.VolumeBound
	p := &corev1.Pod{ObjectMeta: meta(namespace, name+"-0", set), Spec: template(name, "17.2").Spec}
	p.Labels, p.CreationTimestamp = set.Spec.Template.Labels, minutesAgo(9)
	p.Spec.Volumes = []corev1.Volume{{Name: "data"}}
	p.Spec.Volumes[0].PersistentVolumeClaim = &corev1.PersistentVolumeClaimVolumeSource{ClaimName: claim.Name}
	p.Spec.Containers[0].VolumeMounts = []corev1.VolumeMount{{Name: "data"}}
	if object.NodeReady(on) {
		set.Status.ReadyReplicas, set.Status.AvailableReplicas = 1, 1
		p.Spec.NodeName, p.Status.Phase = on.Name, corev1.PodRunning
		p.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}}
	} else {
		p.Status.Phase = corev1.PodPending
		p.Status.Conditions = []corev1.PodCondition{{Type: "PodScheduled", Status: "False", Reason: "Unschedulable"}}
	}
	return append(service(namespace, name, object.NodeReady(on)), set, p, claim, volume)
}

// site returns an Ingress with TLS. routes are pairs of a path and a Service.
func site(namespace, host string, routes ...string) *networkingv1.Ingress {
	paths := &networkingv1.HTTPIngressRuleValue{}
	for pair := range slices.Chunk(routes, 2) {
		backend := &networkingv1.IngressServiceBackend{Name: pair[1], Port: networkingv1.ServiceBackendPort{Number: 80}}
		paths.Paths = append(paths.Paths, networkingv1.HTTPIngressPath{
			Path:     pair[0],
			PathType: new(networkingv1.PathTypePrefix),
			Backend:  networkingv1.IngressBackend{Service: backend},
		})
	}
	ing := &networkingv1.Ingress{ObjectMeta: meta(namespace, routes[1], nil)}
	ing.Spec.Rules = []networkingv1.IngressRule{{Host: host}}
	ing.Spec.Rules[0].HTTP = paths
	ing.Spec.TLS = []networkingv1.IngressTLS{{Hosts: []string{host}}}
	return ing
}

// certificate returns a Secret, named after a host, with a certificate that is valid for another 60 days.
func certificate(t testing.TB, namespace, host string) *corev1.Secret {
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	spec := &x509.Certificate{DNSNames: []string{host}, NotAfter: time.Now().Add(60 * 24 * time.Hour)}
	spec.NotBefore = minutesAgo(60).Time
	signed, err := x509.CreateCertificate(rand.Reader, spec, spec, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	encodedKey, _ := x509.MarshalPKCS8PrivateKey(key) // the key's type is supported
	return &corev1.Secret{ObjectMeta: meta(namespace, host, nil), Data: map[string][]byte{
		corev1.TLSCertKey:       pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: signed}),
		corev1.TLSPrivateKeyKey: pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: encodedKey}),
	}}
}

// cronJob returns a CronJob that runs every twelve hours, and has just run.
func cronJob(namespace, name string, hasFailed bool) *batchv1.CronJob {
	c := &batchv1.CronJob{ObjectMeta: meta(namespace, name, nil)}
	c.Spec.Schedule, c.Spec.JobTemplate.Spec.Template = "@every 12h", template(name, "1.2")
	c.Status.LastScheduleTime = new(minutesAgo(42))
	runs := cronspec.CronRuns{Last: cronspec.CronRun{Outcome: cronspec.RunSucceeded, Job: name + "-29"}}
	runs.Last.StartedAt, runs.Last.EndedAt = minutesAgo(42).Time, minutesAgo(39).Time
	if hasFailed {
		runs.Last.Outcome = cronspec.RunFailed
		runs.Last.Pod = cronspec.FailedPod{Name: name + "-29-x7k2p", Container: "main"}
		runs.Last.Pod.Problem = "container main exited with code 1"
		runs.Failures, runs.FailingSince = 3, minutesAgo(24*60).Time
	}
	cronspec.SetRuns(c, runs)
	return c
}
