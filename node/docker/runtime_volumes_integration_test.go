//go:build integration

package docker

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/versions"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// withClaim mounts the claim "data" like volume.
func withClaim(mount corev1.VolumeMount) changeSpec {
	source := &corev1.PersistentVolumeClaimVolumeSource{ClaimName: "data"}
	return withVolume(corev1.VolumeSource{PersistentVolumeClaim: source}, mount)
}

// localVolume returns a volume on the node.
func localVolume(name, size string, parameters map[string]string) corev1.PersistentVolume {
	v := corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: name}}
	v.Spec.Capacity = corev1.ResourceList{corev1.ResourceStorage: resource.MustParse(size)}
	v.Spec.CSI = &corev1.CSIPersistentVolumeSource{
		Driver:           provision.LocalVolumes,
		VolumeHandle:     name,
		VolumeAttributes: parameters,
	}
	return v
}

// withPV returns the same fixture for containers whose claim "data" has that volume.
func (f *fixture) withPV(v corev1.PersistentVolume) *fixture {
	other := *f
	other.claims = map[string]corev1.PersistentVolume{"data": v}
	return &other
}

// runScript runs a script in a new Pod that uses the claim "data", and returns its output. The Pod is removed.
func (f *fixture) runScript(t *testing.T, name, script string, changes ...changeSpec) string {
	t.Helper()
	p := pod(name, "sh", "-c", script)
	for _, change := range append([]changeSpec{withClaim(corev1.VolumeMount{})}, changes...) {
		change(&p.Spec, &p.Spec.Containers[0])
	}
	out := f.output(t, p)
	check(t, f.RemovePod(t.Context(), p.UID))
	return out
}

func fsGroup(group int64, policy corev1.PodFSGroupChangePolicy) changeSpec {
	return func(p *corev1.PodSpec, _ *corev1.Container) {
		p.SecurityContext = &corev1.PodSecurityContext{FSGroup: &group, FSGroupChangePolicy: &policy}
	}
}

func withUser(id int64) changeSpec {
	return func(_ *corev1.PodSpec, c *corev1.Container) {
		c.SecurityContext = &corev1.SecurityContext{RunAsUser: &id}
	}
}

// Each script runs in a Pod of its own, one after another, on the same volume.
func TestClaimVolumesAreMounted(t *testing.T) {
	engine := sharedFixture(t)
	f := engine.withPV(localVolume("pv", "32Mi", nil))
	readOnly := func(p *corev1.PodSpec, _ *corev1.Container) { p.Volumes[0].PersistentVolumeClaim.ReadOnly = true }
	for _, tc := range []struct {
		name   string
		script string
		spec   changeSpec
		want   string
	}{
		{"empty at first", "ls -A /v | wc -l; echo one >/v/f", nil, "0\n"},
		{"kept for the next Pod", "cat /v/f", nil, "one\n"},
		{"read-only mount", "cat /v/f; (echo two >/v/f) 2>&1", withClaim(corev1.VolumeMount{ReadOnly: true}),
			"one\nsh: can't create /v/f: Read-only file system\n"},
		{"read-only claim", "echo two >/v/f", readOnly, "sh: can't create /v/f: Read-only file system\n"},
		{"subPath", "ls -A /v | wc -l; echo sub >/v/g", withClaim(corev1.VolumeMount{SubPath: "a/b"}), "0\n"},
		{"seen from above", "cat /v/a/b/g", nil, "sub\n"},
		{"new subPath, not as root", "stat -c %a /v; touch /v/f",
			combine(withClaim(corev1.VolumeMount{SubPath: "c"}), withUser(1000)), "777\n"},
		{"size enforced", "dd if=/dev/zero of=/v/fill bs=1M count=64 2>&1 | grep -o 'No space.*'; rm /v/fill", nil,
			"No space left on device\n"},
		{"fsGroup", "stat -c %g:%a /v /v/f; echo more >>/v/f; cat /v/f",
			combine(withUser(1000), fsGroup(2000, "Always")), "2000:2777\n2000:664\none\nmore\n"},
		{"root changes a file", "chown 0:0 /v/f", nil, ""},
		{"fsGroup, if the root differs", "stat -c %g /v/f", fsGroup(2000, "OnRootMismatch"), "0\n"},
		{"fsGroup, read-only claim", "stat -c %g /v/f", combine(readOnly, fsGroup(3000, "Always")), "0\n"},
		{"fsGroup, always", "stat -c %g /v/f", fsGroup(2000, "Always"), "2000\n"},
	} {
		changes := []changeSpec{}
		if tc.spec != nil {
			changes = append(changes, tc.spec)
		}
		name := strings.ReplaceAll(strings.Map(keepLetters, strings.ToLower(tc.name)), " ", "-")
		if got := f.runScript(t, name, tc.script, changes...); got != tc.want {
			t.Errorf("%s: got %q, want %q", tc.name, got, tc.want)
		}
	}
}

func combine(a, b changeSpec) changeSpec {
	return func(p *corev1.PodSpec, c *corev1.Container) { a(p, c); b(p, c) }
}

func TestStaticVolumes(t *testing.T) {
	engine := sharedFixture(t)
	host := t.TempDir()
	check(t, os.WriteFile(filepath.Join(host, "f"), []byte("from the host"), 0o644))
	missing := filepath.Join(host, "missing")
	for name, tc := range map[string]struct {
		source corev1.PersistentVolumeSource
		mode   corev1.PersistentVolumeMode
		want   string
	}{
		"hostpath": {source: corev1.PersistentVolumeSource{HostPath: &corev1.HostPathVolumeSource{Path: host}}},
		"local":    {source: corev1.PersistentVolumeSource{Local: &corev1.LocalVolumeSource{Path: host}}},
		"local-missing": {
			source: corev1.PersistentVolumeSource{Local: &corev1.LocalVolumeSource{Path: missing}},
			want:   "no such file",
		},
		"block": {
			source: corev1.PersistentVolumeSource{Local: &corev1.LocalVolumeSource{Path: host}},
			mode:   corev1.PersistentVolumeBlock,
			want:   "use Filesystem",
		},
	} {
		t.Run(name, func(t *testing.T) {
			v := corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: "static-" + name}}
			v.Spec.PersistentVolumeSource = tc.source
			v.Spec.ClaimRef = &corev1.ObjectReference{Namespace: "shop", Name: name}
			if tc.mode != "" {
				v.Spec.VolumeMode = &tc.mode
			}
			f := engine.withPV(v)
			if tc.want == "" {
				if got := f.runScript(t, name, "cat /v/f"); got != "from the host" {
					t.Errorf("got %q", got)
				}
				listed, err := f.Volumes(t.Context())
				check(t, err)
				if !slices.ContainsFunc(listed, func(l corev1.PersistentVolume) bool {
					return l.Name == v.Name && *l.Spec.ClaimRef == *v.Spec.ClaimRef
				}) {
					t.Errorf("the node does not remember the volume's claim: %v", listed)
				}
				return
			}
			p := pod(name, "true")
			withClaim(corev1.VolumeMount{})(&p.Spec, &p.Spec.Containers[0])
			failed := new(runtime.MountError)
			if err := f.start(t, p, 0); !errors.As(err, &failed) || !strings.Contains(err.Error(), tc.want) {
				t.Errorf("error = %v, want a MountError with %q", err, tc.want)
			}
		})
	}
}

// Files in an emptyDir volume have the modes that their writers give them, whoever writes and whatever the medium is.
func TestEmptyDirKeepsFileModes(t *testing.T) {
	f := sharedFixture(t)
	const script = `stat -c %a /v
		for m in 644 666 777; do echo $m >/v/$m; chmod $m /v/$m; stat -c %a:%u /v/$m; cat /v/$m; done`
	for _, medium := range []corev1.StorageMedium{corev1.StorageMediumDefault, corev1.StorageMediumMemory} {
		for name, id := range map[string]int64{"root": 0, "non-root": 1001} {
			p := pod(strings.ToLower(name+"-"+string(medium)+"x"), "sh", "-c", script)
			source := corev1.VolumeSource{EmptyDir: &corev1.EmptyDirVolumeSource{Medium: medium}}
			combine(withVolume(source, corev1.VolumeMount{}), withUser(id))(&p.Spec, &p.Spec.Containers[0])
			want := strings.ReplaceAll("777\n644:U\n644\n666:U\n666\n777:U\n777\n", "U", strconv.FormatInt(id, 10))
			if medium == corev1.StorageMediumMemory {
				want = "1" + want // the sticky bit
			}
			if got := f.output(t, p); got != want {
				t.Errorf("%s, medium %q: got %q, want %q", name, medium, got, want)
			}
		}
	}
}

// With a StorageClass that names a Docker volume driver, each claim has a volume of its own, even if all of them are in
// one shared directory.
func TestDriverVolumes(t *testing.T) {
	engine := newFixture(t)
	share := t.TempDir()
	for name, options := range map[string]map[string]string{
		"plain":  {"driver": "local"},
		"shared": {"type": "none", "o": "bind", "device": share},
	} {
		t.Run(name, func(t *testing.T) {
			first, second := localVolume("one-"+name, "1Gi", options), localVolume("two-"+name, "1Gi", options)
			first.Spec.CSI.Driver, second.Spec.CSI.Driver = provision.DockerVolumes, provision.DockerVolumes
			engine.withPV(first).runScript(t, "a-"+name, "echo first >/v/f")
			if got := engine.withPV(second).runScript(t, "b-"+name, "ls /v | wc -l"); got != "0\n" {
				t.Errorf("the second volume has %s files of the first", got)
			}
			if got := engine.withPV(first).runScript(t, "c-"+name, "cat /v/f"); got != "first\n" {
				t.Errorf("the next Pod read %q", got)
			}
			check(t, engine.EraseVolume(t.Context(), first.Name))
			if got := engine.withPV(first).runScript(t, "d-"+name, "ls /v | wc -l"); got != "0\n" {
				t.Errorf("after it was erased, the volume has %s files", got)
			}
		})
	}
	left, err := engine.Volumes(t.Context())
	check(t, err)
	if len(left) != 4 {
		t.Errorf("%d volumes are listed, want 4", len(left))
	}
	if entries, err := os.ReadDir(share); err != nil || len(entries) != 2 {
		t.Errorf("%v, %v in the shared directory, want one directory for each volume", entries, err)
	}
}

// P12: a Docker volume that somebody else created is never mounted or removed.
func TestForeignVolumesAreUntouched(t *testing.T) {
	engine := sharedFixture(t)
	engine.host.API(t, "POST", "/volumes/create", map[string]string{"Name": engineVolumeName("foreign")}, nil)
	v := localVolume("foreign", "1Gi", nil)
	v.Spec.CSI.Driver = provision.DockerVolumes
	p := pod("thief", "true")
	withClaim(corev1.VolumeMount{})(&p.Spec, &p.Spec.Containers[0])
	if err := engine.withPV(v).start(t, p, 0); err == nil || !strings.Contains(err.Error(), "not managed") {
		t.Errorf("start: %v", err)
	}
	check(t, engine.RemovePod(t.Context(), p.UID))
	check(t, engine.EraseVolume(t.Context(), "foreign"))
	engine.host.API(t, "GET", "/volumes/"+engineVolumeName("foreign"), nil, nil)
}

func TestNFSVolumeFollowsChangedPath(t *testing.T) {
	f := sharedFixture(t)
	for _, path := range []string{"/old", "/new"} {
		pv := &corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: "share"}}
		pv.Spec.NFS = &corev1.NFSVolumeSource{Server: "127.0.0.1", Path: path}
		name, err := f.engineVolumes.Create(t.Context(), pv)
		check(t, err)
		made, err := f.engine.InspectVolume(t.Context(), name)
		check(t, err)
		if got := made.Options["device"]; got != ":"+path {
			t.Errorf("the engine mounts %s, want :%s", got, path)
		}
	}
}

// The engine's volume for a share that Git declares holds only the share's address.
func TestCleanupRemovesNFSVolumes(t *testing.T) {
	f := newFixture(t)
	share := &corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: "share"}}
	share.Spec.NFS = &corev1.NFSVolumeSource{Server: "127.0.0.1", Path: "/srv"}
	data := localVolume("data", "1Gi", nil)
	data.Spec.CSI.Driver = provision.DockerVolumes
	for pv, stays := range map[*corev1.PersistentVolume]bool{share: false, &data: true} {
		name, err := f.engineVolumes.Create(t.Context(), pv)
		check(t, err)
		check(t, f.Cleanup(t.Context()))
		left, err := f.engine.InspectVolume(t.Context(), name)
		check(t, err)
		if (left != nil) != stays {
			t.Errorf("volume %s stays: %t, want %t", name, !stays, stays)
		}
	}
}

// An engine that cannot mount images must be refused with the version that can.
func TestImageVolumeIsMountedTwice(t *testing.T) {
	f := sharedFixture(t)
	p := pod("image", "ls", "/v/bin/busybox", "/w/busybox")
	source := corev1.VolumeSource{Image: &corev1.ImageVolumeSource{Reference: busybox}}
	c := &p.Spec.Containers[0]
	withVolume(source, corev1.VolumeMount{})(&p.Spec, c)
	c.VolumeMounts = append(c.VolumeMounts, corev1.VolumeMount{Name: "v", MountPath: "/w", SubPath: "bin"})

	if versions.LessThan(f.engine.API().ClientVersion(), minImageVolumeAPIVersion) {
		failed := new(runtime.MountError)
		if err := f.start(t, p, 0); !errors.As(err, &failed) || !strings.Contains(err.Error(), "Docker Engine 28") {
			t.Errorf("error = %v, want a MountError that names the engine's version", err)
		}
		return
	}
	if got, want := f.output(t, p), "/v/bin/busybox\n/w/busybox\n"; got != want {
		t.Errorf("output = %q, want %q", got, want)
	}
}

// P13: a node that has lost its disk must not give a database an empty volume.
func TestLostVolumeIsNotRecreated(t *testing.T) {
	v := localVolume("lost", "16Mi", nil)
	v.Annotations = map[string]string{provision.ProvisionedAnnotation: "true"}
	f := sharedFixture(t).withPV(v)
	p := pod("db", "true")
	withClaim(corev1.VolumeMount{})(&p.Spec, &p.Spec.Containers[0])
	failed := new(runtime.MountError)
	if err := f.start(t, p, 0); !errors.As(err, &failed) || !strings.Contains(err.Error(), "no longer on this node") {
		t.Errorf("error = %v, want a MountError that the data is gone", err)
	}
}

// Synced data survives kill -9 of the container, the engine and the agent, as well as a reboot.
func TestSyncedDataSurvivesEveryKill(t *testing.T) {
	for name, size := range map[string]string{"enforced": "", "open": "open"} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t).withPV(localVolume("pv", "32Mi", map[string]string{"size": size}))
			network := f.settings
			p := pod("db", "sh", "-c", "cat /v/f; echo $$ >>/v/f; sync; echo synced; exec sleep 600")
			withClaim(corev1.VolumeMount{})(&p.Spec, &p.Spec.Containers[0])
			f.run(t, p)
			for attempt, kill := range []func(){
				func() { f.host.API(t, "POST", "/containers/"+f.container(t, p).ID+"/kill", nil, nil) },
				func() {
					f.host.KillEngine(t)
					f.host.StartEngine(t)
					check(t, f.StopContainer(t.Context(), f.container(t, p).ID, 0))
				},
				func() { // another agent, after a reboot that has unmounted everything
					check(t, f.StopContainer(t.Context(), f.container(t, p).ID, 0))
					check(t, f.volumes.UnmountAll(t.Context()))
					f.Runtime = f.reopen(t)
					check(t, f.Configure(t.Context(), network))
				},
			} {
				f.awaitLine(t, p, "synced")
				kill()
				f.claims = nil // as without a server
				check(t, f.start(t, p, attempt+1))
			}
			if got := f.awaitLine(t, p, "synced"); got != "1\n1\n1\nsynced\n" {
				t.Errorf("the last container read %q, want what three others had synced", got)
			}
		})
	}
}

// awaitLine returns the output of a Pod's newest container, once it has that line.
func (f *fixture) awaitLine(t *testing.T, p *corev1.Pod, line string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), hangGuard)
	defer cancel()
	stream, err := f.Logs(ctx, f.container(t, p).ID, runtime.LogOptions{Follow: true})
	check(t, err)
	defer stream.Close()
	var out strings.Builder
	for buffer := make([]byte, 1024); !strings.Contains(out.String(), line+"\n"); {
		n, err := stream.Read(buffer)
		out.Write(buffer[:n])
		if err != nil {
			t.Fatalf("%v after %q", err, out.String())
		}
	}
	return out.String()
}

// P13: docker volume prune must not give a database an empty volume.
func TestPrunedVolumeIsNotRecreated(t *testing.T) {
	v := localVolume("pruned", "16Mi", nil)
	v.Spec.CSI.Driver = provision.DockerVolumes
	v.Annotations = map[string]string{provision.ProvisionedAnnotation: "true"}
	_, err := sharedFixture(t).volumes.MountVolume(t.Context(), &v, true)
	if err == nil || !strings.Contains(err.Error(), "no longer on this node") {
		t.Errorf("error = %v, want that the data is gone", err)
	}
}
