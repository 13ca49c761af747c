package volume

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

var errOldData = errors.New("the old container has data there")

// composeHost is an engine on which Compose has left the volume shop_data, and a directory that db had at /db.
type composeHost struct {
	Foreign
	dir         string
	isProtected bool
}

func (h *composeHost) Find(_ context.Context, t dockeropts.Takeover, container, path, _ string) (string, error) {
	if t.Name == "" && container == "db" && path == "/db" {
		return "", errOldData
	}
	return t.Name, nil
}

func (h *composeHost) Source(context.Context, string) (string, error) { return h.dir, nil }
func (h *composeHost) CheckUnused(context.Context, string) error      { return nil }

func (h *composeHost) Protect(context.Context, ...string) error {
	h.isProtected = true
	return nil
}

func (h *composeHost) Unprotect(context.Context, string) error {
	h.isProtected = false
	return nil
}

type noDrivers struct{ Drivers }

func (noDrivers) Delete(context.Context, string) error { return nil }

// takeoverNode is a node that adopts the volume of a composeHost, whose file rows holds "old".
type takeoverNode struct {
	*Manager
	t    *testing.T
	host *composeHost
}

func newTakeoverNode(t *testing.T) takeoverNode {
	host := &composeHost{dir: t.TempDir()}
	writeRows(t, host.dir, "old")
	config := Config{DataDir: t.TempDir(), Foreign: host, Drivers: noDrivers{}, Log: slog.New(slog.DiscardHandler)}
	return takeoverNode{NewManager(config), t, host}
}

func writeRows(t *testing.T, dir, text string) {
	t.Helper()
	check(t, os.WriteFile(filepath.Join(dir, "rows"), []byte(text), fileMode))
}

func wantRows(t *testing.T, dir, want string) {
	t.Helper()
	if got, _ := os.ReadFile(filepath.Join(dir, "rows")); string(got) != want {
		t.Errorf("rows has %q, want %q", got, want)
	}
}

// projectVolume returns a volume as it is stored. annotations are pairs of a key and a value.
func projectVolume(name string, annotations ...string) *corev1.PersistentVolume {
	pv := &corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: name}}
	attributes := map[string]string{dockeropts.SizeAttribute: dockeropts.OpenSize}
	pv.Spec.CSI = &corev1.CSIPersistentVolumeSource{Driver: provision.LocalVolumes, VolumeAttributes: attributes}
	for i := 0; i < len(annotations); i += 2 {
		metav1.SetMetaDataAnnotation(&pv.ObjectMeta, annotations[i], annotations[i+1])
	}
	return pv
}

// mount mounts a volume for the Pod of a service. dockerVolume may be "".
func (n takeoverNode) mount(
	service string, pv *corev1.PersistentVolume, dockerVolume string, mounts ...corev1.VolumeMount,
) (string, error) {
	text, _ := json.Marshal(dockeropts.Takeover{DockerVolume: dockeropts.DockerVolume{Name: dockerVolume}, Adopt: true})
	pv = pv.DeepCopy()
	metav1.SetMetaDataAnnotation(&pv.ObjectMeta, dockeropts.TakeoverRecord.Key, string(text))
	c := &corev1.Container{Name: service, VolumeMounts: mounts}
	cfg := runtime.ContainerConfig{Pod: &corev1.Pod{}, Container: c}
	cfg.Volumes = map[string]corev1.PersistentVolume{"data": *pv}
	return n.mountClaim(n.t.Context(), cfg, claimFile(n.podDir(service), "data"), mountedClaim(c, "", "data"))
}

func (n takeoverNode) podDir(service string) string {
	return filepath.Join(n.dataDir, podsDir, service)
}

// run starts and stops a Pod that has the named volume, and returns the directory that it got.
func (n takeoverNode) run(pv *corev1.PersistentVolume) string {
	n.t.Helper()
	dir, err := n.mount("db", pv, "shop_data", corev1.VolumeMount{MountPath: "/db"})
	check(n.t, errors.Join(err, n.ReleaseClaims(n.podDir("db"))))
	return dir
}

// receive fills a new volume as a move or a restore does. With "", it stays empty.
func (n takeoverNode) receive(pv *corev1.PersistentVolume, rows string) {
	n.t.Helper()
	dir, err := n.StageVolume(n.t.Context(), pv)
	if check(n.t, err); rows != "" {
		writeRows(n.t, dir, rows)
	}
	check(n.t, n.PublishVolume(n.t.Context(), pv))
}

func TestP12AdoptedVolumeMovesAwayAndBack(t *testing.T) {
	n, adopted := newTakeoverNode(t), projectVolume("adopted")
	writeRows(t, n.run(adopted), "before the move")
	dir, release, err := n.OpenVolume(t.Context(), adopted)
	check(t, err)
	wantRows(t, dir, "before the move")
	release()
	check(t, n.SealVolume(t.Context(), adopted, "n2/moved"))
	_, err = n.mount("db", adopted, "shop_data", corev1.VolumeMount{MountPath: "/db"})
	if !errors.Is(err, runtime.ErrSealed) {
		t.Errorf("mounting the old copy: %v, want it to be sealed", err)
	}

	returned := projectVolume("returned", object.ReplacesAnnotation, "adopted,moved")
	n.receive(returned, "written on n2")
	wantRows(t, n.run(returned), "written on n2")
	check(t, n.Erase(t.Context(), adopted.Name))
	wantRows(t, n.host.dir, "before the move")
	if n.host.isProtected {
		t.Error("the Docker volume is still protected")
	}
}

func TestP13RestoreTakesPrecedenceOverTheAdoptedVolume(t *testing.T) {
	for _, backup := range []string{"backup", ""} {
		n := newTakeoverNode(t)
		wantRows(t, n.run(projectVolume("adopted")), "old")
		restored := projectVolume("restored", object.ReplacesAnnotation, "adopted",
			object.RestoredFromAnnotation, "adopted", object.RestoredByAnnotation, "commit")
		n.receive(restored, backup)
		wantRows(t, n.run(restored), backup)
		wantRows(t, n.host.dir, "old")
	}
}

func TestTakeoverChecksEachRelativePathOfAClaim(t *testing.T) {
	n, pv := newTakeoverNode(t), projectVolume("dir")
	logs := corev1.VolumeMount{MountPath: "/logs", SubPath: "logs"}
	db := corev1.VolumeMount{MountPath: "/db", SubPath: "db"}
	if _, err := n.mount("db", pv, "", logs, db); !errors.Is(err, errOldData) {
		t.Errorf("with two paths: %v, want to wait", err)
	}
	dir, err := n.mount("web", pv, "", logs)
	check(t, err)
	if _, err := n.mount("db", pv, "", db); !errors.Is(err, errOldData) {
		t.Errorf("after another service has started: %v, want to wait", err)
	}
	check(t, os.Mkdir(filepath.Join(dir, "db"), dirMode))
	writeRows(t, filepath.Join(dir, "db"), "own")
	if _, err := n.mount("db", pv, "", db); err != nil {
		t.Errorf("with data of its own: %v", err)
	}
}
