//go:build integration

package docker

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net/http"
	"os/exec"
	goruntime "runtime"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/docker/docker/api/types/container"
	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/node/docker/build"
	"github.com/mainstay-cluster/mainstay/node/docker/helper"
	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/test/testhost"
	"github.com/mainstay-cluster/mainstay/test/testport"
)

// testBuild is a build and what it has reported.
type testBuild struct {
	runtime.BuildConfig
	output strings.Builder
	cached []string // the names of steps
}

// newBuild returns a build whose Dockerfile is outside the context. Its image is named after key.
func newBuild(key, dockerfile string, files map[string]string) *testBuild {
	b := &testBuild{}
	b.Image = object.BuiltImage("shop", helper.SHA256Hex([]byte(key))[:object.BuildHashLength])
	b.Dockerfile, b.Dir = "Dockerfile", "context"
	b.Context = func(_ context.Context, _ string, w io.Writer) error {
		all := []helper.TarFile{{Name: "Dockerfile", Content: []byte(dockerfile)}, {Name: "context/.keep"}}
		for _, name := range slices.Sorted(maps.Keys(files)) {
			all = append(all, helper.TarFile{Name: "context/" + name, Content: []byte(files[name])})
		}
		archive, err := helper.TarArchive(all)
		if err == nil {
			_, err = w.Write(archive)
		}
		return err
	}
	b.Progress = func(p runtime.BuildProgress) {
		b.output.Write(p.Output)
		if p.Cached {
			b.cached = append(b.cached, p.Name)
		}
	}
	return b
}

func (b *testBuild) mustRun(t *testing.T, r *Runtime) (digest string) {
	t.Helper()
	digest, err := r.Build(t.Context(), b.BuildConfig)
	if err != nil {
		t.Fatalf("%v\n%s", err, &b.output)
	}
	return digest
}

func (b *testBuild) mustFail(t *testing.T, r *Runtime) *runtime.BuildError {
	t.Helper()
	_, err := r.Build(t.Context(), b.BuildConfig)
	failure, ok := errors.AsType[*runtime.BuildError](err)
	if !ok {
		t.Fatalf("got %v, want a BuildError\n%s", err, &b.output)
	}
	return failure
}

// fileIn returns a file of an image.
func fileIn(t *testing.T, r *Runtime, image, path string) string {
	t.Helper()
	config := &container.Config{Image: image, Cmd: []string{"none"}}
	created, err := r.engine.API().ContainerCreate(t.Context(), config, nil, nil, nil, "")
	check(t, err)
	defer func() { check(t, r.engine.ForceRemove(t.Context(), created.ID)) }()
	archive, _, err := r.engine.API().CopyFromContainer(t.Context(), created.ID, path)
	check(t, err)
	defer archive.Close()
	files := tar.NewReader(archive)
	_, err = files.Next()
	check(t, err)
	text, err := io.ReadAll(files)
	check(t, err)
	return string(text)
}

const from = "FROM " + busybox

// TestBuilds shares one engine among its parts, because starting it takes longer than they do.
func TestBuilds(t *testing.T) {
	f := newFixture(t)
	t.Run("features", f.testBuildFeatures)
	t.Run("changed files", f.testChangedFiles)
	t.Run("links and patterns", f.testLinksAndPatterns)
	t.Run("side by side", f.testBuildsSideBySide)
	t.Run("failures", f.testBuildFailures)
	t.Run("unavailable registry", f.testUnavailableRegistry)
	t.Run("private base image", f.testPrivateBaseImage)
	t.Run("interruptions", f.testBuildInterruptions)
	t.Run("memory limit", f.testBuildMemoryLimit)
	t.Run("limits of a preview", f.testBuildLimits)
	t.Run("large context", f.testLargeContext)
	t.Run("gRPC on the socket", f.testGRPCOnTheSocket)
}

// The server has applied .dockerignore, so the engine must not apply it again.
func (f *fixture) testChangedFiles(t *testing.T) {
	for i, files := range []map[string]string{
		{"a": "1", "b": "2", ".dockerignore": "a"},
		{"a": "3"},
		{"a": "5", "\xff": "4"},
		{"a": "1"},
	} {
		b := newBuild(fmt.Sprint("changed", i), from+"\nCOPY . /src\nRUN echo has $(cat /src/*).", files)
		b.mustRun(t, f.Runtime)
		if want := "has " + files["a"] + files["b"] + files["\xff"] + "."; !strings.Contains(b.output.String(), want) {
			t.Errorf("build %d has printed %q, want %q", i, &b.output, want)
		}
	}
}

func (f *fixture) testLinksAndPatterns(t *testing.T) {
	const steps = "\nCOPY link/run a*/*.txt no* /src/\nRUN --mount=source=b,target=/b /src/run $(cat /src/*.txt /b/*)"
	files := fstest.MapFS{
		"Dockerfile":        {Data: []byte(from + steps)},
		"context/a/1.txt":   {Data: []byte("1")},
		"context/a-a/2.txt": {Data: []byte("2")},
		"context/b/3":       {Data: []byte("3")},
		"context/c/d/run":   {Data: []byte("#!/bin/sh\necho has $1.\n"), Mode: 0o755},
		"context/link":      {Data: []byte("c/d"), Mode: fs.ModeSymlink},
	}
	b := newBuild("links", "", nil)
	b.Context = func(_ context.Context, _ string, w io.Writer) error {
		archive := tar.NewWriter(w)
		return errors.Join(archive.AddFS(files), archive.Close())
	}
	b.mustRun(t, f.Runtime)
	if !strings.Contains(b.output.String(), "has 123.") {
		t.Errorf("the build has printed %q", &b.output)
	}
}

// Each build waits for the other, in a cache mount.
func (f *fixture) testBuildsSideBySide(t *testing.T) {
	const step = "\nRUN --mount=type=cache,target=/m touch /m/%d; " +
		"timeout 120 sh -c 'until [ -e /m/%d ]; do sleep 0.1; done'"
	var builds errgroup.Group
	for i := range 2 {
		b := newBuild(fmt.Sprint("side", i), from+fmt.Sprintf(step, i, 1-i), nil)
		b.MemoryLimit = 1 << 30
		builds.Go(func() error {
			_, err := f.Build(t.Context(), b.BuildConfig)
			return err
		})
	}
	check(t, builds.Wait())
}

func (f *fixture) testBuildFeatures(t *testing.T) {
	const dockerfile = from + ` AS first
RUN echo base >/base
COPY . /src
ARG WORD
RUN --mount=type=cache,target=/cache echo $WORD >>/cache/words; echo printed; \
    echo $(cat /cache/words /src/file; ls /src /sys/class/net | grep -e Docker -e eth) >/result
FROM scratch AS wanted
COPY --from=first /result /result
FROM first
RUN false`
	var b *testBuild
	var digest string
	for _, word := range []string{"one", "two"} {
		b = newBuild(word, dockerfile, map[string]string{"file": "file-" + word})
		b.Target, b.NoNetwork = "wanted", true
		b.Args = map[string]string{"WORD": word}
		digest = b.mustRun(t, f.Runtime)
		check(t, f.PruneBuildCache(t.Context(), 1<<30))
	}
	if got := fileIn(t, f.Runtime, b.Image, "/result"); got != "one two file-two\n" {
		t.Errorf("the image has %q", got)
	}
	isCached := slices.Contains(b.cached, "[first 2/4] RUN echo base >/base")
	if !isCached || !strings.Contains(b.output.String(), "printed\n") {
		t.Errorf("output %q, cached steps %q", &b.output, b.cached)
	}
	if again := b.mustRun(t, f.Runtime); again != digest {
		t.Errorf("building again gave %s, want the first result %s", again, digest)
	}
	images, err := open(t, f.host.DockerHost(), t.TempDir()).BuiltImages(t.Context()) // as after a rebuild
	isBuilt := func(i runtime.BuiltImage) bool { return i.Name == b.Image && i.Digest == digest }
	if err != nil || !slices.ContainsFunc(images, isBuilt) {
		t.Errorf("an agent without its directory finds %v (%v), want %s", images, err, digest)
	}
	_, err = f.EnsureImage(t.Context(), b.Image, corev1.PullAlways, nil)
	check(t, err)
	check(t, f.RemoveBuiltImage(t.Context(), b.Image))
	if _, err := f.EnsureImage(t.Context(), b.Image, corev1.PullAlways, nil); !errors.Is(err, runtime.ErrNotBuilt) {
		t.Errorf("a missing built image: %v, want no pull", err)
	}
}

func (f *fixture) testUnavailableRegistry(t *testing.T) {
	for status, want := range map[int]bool{429: true, 503: true, 404: false, 403: false} {
		respond := func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) }
		registry := testport.NewServer(t, http.HandlerFunc(respond))
		dockerfile := "FROM " + strings.TrimPrefix(registry.URL, "http://") + "/base:1"
		if got := newBuild(dockerfile, dockerfile, nil).mustFail(t, f.Runtime); got.RegistryUnavailable != want {
			t.Errorf("status %d: %+v", status, *got)
		}
	}
}

func (f *fixture) testBuildFailures(t *testing.T) {
	for dockerfile, want := range map[string]runtime.BuildError{
		from + "\n\nRUN true\nRUN echo last words; \\\n exit 3": {Line: 4, Message: "exit code: 3"},
		from + "\nCOPY absent /":                                {Line: 2, Message: "absent"},
		from + "\nENV A=1\nCOPI a b":                            {Line: 3, Message: "COPI"},
		"# comment\nFROM 127.0.0.1:9/absent:1":                  {Line: 2, Message: "refused"},
	} {
		b := newBuild(dockerfile, dockerfile, nil)
		got := b.mustFail(t, f.Runtime)
		if got.Line != want.Line || !strings.Contains(got.Message, want.Message) {
			t.Errorf("%q: line %d: %s; want %+v", dockerfile, got.Line, got.Message, want)
		}
		t.Log(got.Message)
		if strings.Contains(dockerfile, "last words") && b.output.String() != "last words\n" {
			t.Errorf("output %q", &b.output)
		}
	}
	if b := newBuild("link", from+"\nCOPY --link .keep /", nil); !testhost.UsesCurrentEngine() {
		_, err := f.Build(t.Context(), b.BuildConfig)
		if err != nil && !strings.Contains(err.Error(), "# syntax") {
			t.Errorf("an engine without --link: %v", err)
		}
	}
	parent := newBuild("parent", from+"\nONBUILD COPY . /app", nil)
	parent.mustRun(t, f.Runtime)
	check(t, f.engine.API().ImageTag(t.Context(), parent.Image, "onbuild:1"))
	child, hasTrigger := newBuild("child", "FROM onbuild:1", nil), false
	child.Progress = func(p runtime.BuildProgress) { hasTrigger = hasTrigger || p.IsTrigger }
	child.mustRun(t, f.Runtime)
	if !hasTrigger {
		t.Error("the base image's ONBUILD was not noticed")
	}
}

// Neither a rotation nor a revert may use a result of another value.
func TestP11BuildSecretsAreUsedButNotStored(t *testing.T) {
	f := newFixture(t)
	const canary = "c4n4ry-s3cr3t"
	const dockerfile = from + "\nRUN --mount=type=secret,id=token --mount=type=secret,id=optional " +
		"cat /run/secrets/token; wc -c </run/secrets/token >/length"
	for i, value := range []string{canary, canary + "-2", canary} {
		b := newBuild(fmt.Sprint("secret", i), dockerfile, nil)
		b.Secrets, b.SecretsDigest = map[string][]byte{"token": []byte(value)}, fmt.Sprint("digest", len(value))
		b.mustRun(t, f.Runtime)
		if got := fileIn(t, f.Runtime, b.Image, "/length"); got != fmt.Sprintln(len(value)) {
			t.Errorf("build %d has the result %q for %q", i, got, value)
		}
	}
	f.host.StopEngine(t) // it writes its history after a build has returned
	defer f.host.StartEngine(t)
	files, _ := exec.Command("grep", "-rlsF", "-D", "skip", canary, f.host.Dir).Output() // it fails without a match
	if len(files) > 0 {
		t.Errorf("P11: the engine has stored the secret in\n%s", files)
	}
}

func (f *fixture) testPrivateBaseImage(t *testing.T) {
	private := f.privateRegistry(t, byToken)
	b := newBuild("private", "FROM "+private.ref+"\nRUN true", nil)
	secrets := []corev1.Secret{pullSecret(t, "stale", private.host, robot, "wr0ng-p4ssw0rd")}
	b.PullSecrets = func(context.Context) ([]corev1.Secret, error) { return secrets, nil }
	if failure := b.mustFail(t, f.Runtime); !strings.Contains(failure.Message, "/stale") || failure.Line != 1 {
		t.Errorf("with a wrong password: line %d: %s", failure.Line, failure.Message)
	}
	secrets = append(secrets, pullSecret(t, "team", private.host+"/team", robot, password))
	b.mustRun(t, f.Runtime)
}

func (f *fixture) testBuildInterruptions(t *testing.T) {
	errStop := errors.New("stop")
	ctx, cancel := context.WithCancelCause(t.Context())
	defer cancel(nil)
	b := newBuild("cancelled", from+"\nRUN echo started; sleep 3600", nil)
	b.Progress = func(p runtime.BuildProgress) {
		if p.Output != nil {
			cancel(errStop)
		}
	}
	if _, err := f.Build(ctx, b.BuildConfig); !errors.Is(err, errStop) {
		t.Errorf("a cancelled build: %v", err)
	}
	b = newBuild("cancelled", from, nil)
	whole := b.Context
	b.Context = func(ctx context.Context, _ string, w io.Writer) error {
		return errors.Join(whole(ctx, "", w), errStop)
	}
	if _, err := f.Build(t.Context(), b.BuildConfig); !errors.Is(err, errStop) {
		t.Errorf("a build whose context fails at its end: %v", err)
	}
	if _, err := f.EnsureImage(t.Context(), b.Image, corev1.PullIfNotPresent, nil); err == nil {
		t.Error("an interrupted build has left an image")
	}
}

func (f *fixture) testBuildMemoryLimit(t *testing.T) {
	b := newBuild("greedy", from+"\nRUN dd if=/dev/zero of=/dev/null bs=100M count=1", nil)
	b.MemoryLimit = 50 << 20
	_, err := f.Build(t.Context(), b.BuildConfig)
	isLimited := err != nil && strings.Contains(err.Error(), "may use 50 MiB")
	isExcused := err == nil && strings.Contains(b.output.String(), "needs Docker Engine 23")
	if !isLimited && (testhost.UsesCurrentEngine() || !isExcused) {
		t.Errorf("error %v, output %q", err, &b.output)
	}
}

func (f *fixture) testBuildLimits(t *testing.T) {
	const awaitScore = "until grep -q 1000 /proc/self/oom_score_adj; do sleep 0.1; done"
	for step, want := range map[string]string{
		"dd if=/dev/zero of=/dev/null bs=400M count=1":            "300 MiB of memory, which is spec.previews.memory",
		"dd if=/dev/zero of=/large bs=1M count=30 && sleep 20":    "20 MiB, which is spec.previews.volumeSize",
		"for i in $(seq 1100); do sleep 20 & done":                "can't fork",
		"timeout 20 sh -c '" + awaitScore + "' && echo yields $?": "yields 0",
	} {
		b := newBuild(step, from+"\nRUN "+step, nil)
		b.MemoryLimit = 1 << 30
		b.Limits = &runtime.BuildLimits{Memory: 300 << 20, Disk: 20 << 20, Field: "spec.previews"}
		_, err := f.Build(t.Context(), b.BuildConfig)
		got := fmt.Sprint(err, &b.output)
		isExcused := strings.Contains(got, "needs Docker Engine 23") && !testhost.UsesCurrentEngine()
		if isExcused {
			return // the warning is all that this engine allows
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want %q", step, got, want)
		}
	}
}

func (f *fixture) testLargeContext(t *testing.T) {
	const size, chunkSize = 500 << 20, 1 << 20
	b := newBuild("large", "", nil)
	var peak uint64
	goruntime.GC()
	before := heapInUse()
	b.Context = func(_ context.Context, _ string, w io.Writer) error {
		out := tar.NewWriter(w)
		errs := []error{build.WriteEntry(out, "Dockerfile", int64(len(from)), strings.NewReader(from))}
		errs = append(errs, out.WriteHeader(&tar.Header{Name: "large", Size: size}))
		for range size / chunkSize {
			_, err := out.Write(make([]byte, chunkSize))
			errs, peak = append(errs, err), max(peak, heapInUse())
		}
		return errors.Join(append(errs, out.Close())...)
	}
	b.Dir = ""
	b.mustRun(t, f.Runtime)
	t.Logf("the heap grew from %d to %d MB", before>>20, peak>>20)
	if peak > before+50<<20 {
		t.Error("that is more than 50 MB")
	}
}

func heapInUse() uint64 {
	var stats goruntime.MemStats
	goruntime.ReadMemStats(&stats)
	return stats.HeapInuse
}

func TestP12CleanupRemovesOnlyOwnBuilds(t *testing.T) {
	f := newFixture(t)
	config := testConfig(t.Output(), f.host.DockerHost(), t.TempDir())
	config.Cluster = "drill"
	drill, err := New(config)
	check(t, err)
	defer drill.Close()
	records := func() (ids []string) {
		client := build.BuildKit(t.Context(), f.engine)
		defer client.Close()
		list, err := client.Records(t.Context())
		check(t, err)
		for _, r := range list {
			ids = append(ids, fmt.Sprintln(r.ID, r.Description))
		}
		return slices.Sorted(slices.Values(ids))
	}
	shared := newBuild("shared", from+"\nRUN echo original >/file", nil)
	digest := shared.mustRun(t, f.Runtime)
	before := records()

	if got := newBuild("shared", from+"\nRUN echo drill >/file", nil).mustRun(t, drill); got != digest {
		t.Errorf("the drill reports %s, want the image that has the name: %s", got, digest)
	}
	own := newBuild("own", from+"\nCOPY . /\nRUN --mount=type=cache,target=/cache touch /cache/file /file", nil)
	own.mustRun(t, drill)
	check(t, drill.Cleanup(t.Context()))
	fileIn(t, drill, own.Image, "/file") // it stays until it is removed by itself
	check(t, drill.RemoveBuiltImages(t.Context()))

	if got := fileIn(t, f.Runtime, shared.Image, "/file"); got != "original\n" {
		t.Errorf("the other cluster's image has %q", got)
	}
	if images, err := f.ListImages(t.Context(), ""); err != nil || len(images) != 2 {
		t.Errorf("the images are %+v (%v), want only the base and the other cluster's", images, err)
	}
	if after := records(); !slices.Equal(before, after) {
		t.Errorf("the cache had\n%s\nand now has\n%s", before, after)
	}
}

func TestP12PruningKeepsTheCacheHitsOfOthers(t *testing.T) {
	f := newFixture(t)
	config := testConfig(t.Output(), f.host.DockerHost(), t.TempDir())
	config.Cluster = "other"
	other, err := New(config)
	check(t, err)
	defer other.Close()
	const theirs = from + "\nRUN echo theirs >/file"
	newBuild("first", theirs, nil).mustRun(t, other)
	newBuild("own", from+"\nRUN echo ours >/file", nil).mustRun(t, f.Runtime)
	check(t, f.PruneBuildCache(t.Context(), 1))

	second := newBuild("second", theirs, nil)
	second.mustRun(t, other)
	if !slices.Contains(second.cached, "[2/2] RUN echo theirs >/file") {
		t.Errorf("their step ran again; the cached ones are %q", second.cached)
	}
	check(t, other.RemoveBuiltImages(t.Context()))
	check(t, other.RemoveBuildCache(t.Context()))
	check(t, f.PruneBuildCache(t.Context(), 1))
	client := build.BuildKit(t.Context(), f.engine)
	defer client.Close()
	records, err := client.Records(t.Context())
	check(t, err)
	for _, r := range records {
		if strings.Contains(r.Description, "echo ours") {
			t.Errorf("the cache is no longer shared, but still has %+v", r)
		}
	}
}

// With `# syntax`, the engine runs an image that reads the context and the options.
func TestBuildWithAnotherFrontend(t *testing.T) {
	f := newFixture(t)
	const frontend = "github.com/moby/buildkit/frontend/dockerfile/cmd/dockerfile-frontend"
	program := testhost.GoBinary(t, frontend, "-modfile", "../../hack/tools/frontend/go.mod")
	f.host.BinaryImage(t, program, "docker/dockerfile:1")
	const dockerfile = "# syntax=docker/dockerfile:1\n" + from + `
ARG WORD
COPY . /src
RUN --mount=type=secret,id=token <<END
echo $WORD $(cat /src/file /run/secrets/token; ls /src) >/result
END
`
	b := newBuild("syntax", dockerfile, map[string]string{"file": "file-"})
	b.Args, b.Secrets = map[string]string{"WORD": "word"}, map[string][]byte{"token": []byte("token ")}
	b.mustRun(t, f.Runtime)
	if got := fileIn(t, f.Runtime, b.Image, "/result"); got != "word file-token file\n" {
		t.Errorf("the image has %q", got)
	}
	if failure := newBuild("failing", dockerfile+"RUN false", nil).mustFail(t, f.Runtime); failure.Line != 8 {
		t.Errorf("the failure is at line %d: %s", failure.Line, failure.Message)
	}
	absent := newBuild("absent", "# syntax=127.0.0.1:9/absent:1\n"+from, nil)
	if failure := absent.mustFail(t, f.Runtime); !strings.Contains(failure.Message, "127.0.0.1:9") {
		t.Errorf("without the frontend: %s", failure.Message)
	}
}
