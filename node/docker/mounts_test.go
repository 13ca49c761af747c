package docker

import (
	"encoding/json"
	"errors"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/container"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/node/volume"
)

func TestSubPathExprEscapeIsConfigError(t *testing.T) {
	for _, value := range []string{"..", "/secret", "a/../../secret"} {
		p := pod("p")
		p.Spec.Volumes = []corev1.Volume{{Name: "v"}}
		p.Spec.Volumes[0].EmptyDir = &corev1.EmptyDirVolumeSource{}
		c := &p.Spec.Containers[0]
		c.VolumeMounts = []corev1.VolumeMount{{Name: "v", MountPath: "/v", SubPathExpr: "$(SUB)"}}
		cfg := runtime.ContainerConfig{Pod: p, Container: c, Env: []string{"SUB=" + value}}
		_, err := new(mounter).volumeMount(volume.ForPod(p, t.TempDir()), cfg, 0)
		if !errors.As(err, new(*runtime.ConfigError)) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: error = %v, want a ConfigError without the value", value, err)
		}
	}
}

// Since 25.0, engines make mounts inside a read-only volume read-only, too. Kubernetes does not.
func TestMountsInsideAReadOnlyVolumeStayWritable(t *testing.T) {
	var asked struct{ HostConfig container.HostConfig }
	engine := http.NewServeMux()
	engine.HandleFunc("POST /containers/create", func(w http.ResponseWriter, r *http.Request) {
		check(t, json.NewDecoder(r.Body).Decode(&asked))
		w.WriteHeader(http.StatusCreated)
		respondJSON(w, container.CreateResponse{ID: "c"})
	})
	engine.HandleFunc("POST /containers/c/start", func(http.ResponseWriter, *http.Request) {})
	engine.HandleFunc("GET /containers/json", func(w http.ResponseWriter, _ *http.Request) { respondJSON(w, []any{}) })
	engine.HandleFunc("GET /images/", func(w http.ResponseWriter, _ *http.Request) { respondJSON(w, struct{}{}) })
	r := stubEngine(t, newestAPI, engine)
	markConfigured(r)
	p := pod("ro")
	dir := corev1.VolumeSource{HostPath: &corev1.HostPathVolumeSource{Path: t.TempDir()}}
	p.Spec.Volumes = []corev1.Volume{{Name: "v", VolumeSource: dir}}
	p.Spec.Containers[0].VolumeMounts = []corev1.VolumeMount{
		{Name: "v", MountPath: "/ro", ReadOnly: true}, {Name: "v", MountPath: "/rw"},
	}
	sandbox := runtime.Sandbox{ID: "s", IP: netip.MustParseAddr("10.244.3.7")}
	check(t, r.StartContainer(t.Context(), sandbox, runtime.ContainerConfig{Pod: p, Container: &p.Spec.Containers[0]}))
	for _, m := range asked.HostConfig.Mounts[:2] {
		readOnly := m.Target == "/ro"
		if m.ReadOnly != readOnly || m.BindOptions.ReadOnlyNonRecursive != readOnly {
			t.Errorf("%s: %+v, %+v", m.Target, m, m.BindOptions)
		}
	}
}

func TestFileThatMustExistIsAwaited(t *testing.T) {
	p, dir := pod("p"), t.TempDir()
	p.Spec.Volumes = []corev1.Volume{{Name: "v"}}
	p.Spec.Volumes[0].PersistentVolumeClaim = &corev1.PersistentVolumeClaimVolumeSource{ClaimName: "c"}
	v := volume.ForPod(p, t.TempDir())
	v.Sources["v"] = dir
	spec := &corev1.VolumeMount{Name: "v", MountPath: "/app.yml", SubPath: "conf/app.yml"}
	file := filepath.Join(dir, spec.SubPath)

	err := new(mounter).checkExists(t.Context(), v, &p.Spec.Volumes[0], spec)
	wait, _ := errors.AsType[*runtime.WaitError](err)
	if wait == nil || wait.Reason != runtime.WaitingForFile || !strings.Contains(wait.Message, "copy it to "+file) {
		t.Fatalf("error = %v, want a wait that says where the file belongs", err)
	}
	check(t, os.WriteFile(file, nil, 0o644)) // its directory exists, and nothing is in the way
	check(t, new(mounter).checkExists(t.Context(), v, &p.Spec.Volumes[0], spec))
}
