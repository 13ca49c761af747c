package runtimetest

import (
	"archive/tar"
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// Build implements runtime.Engine. Each line of the Dockerfile is a step. The tiny shell that Behave describes runs
// RUN, and also knows `cat /run/secrets/ID`. As on an engine, no two builds have the same result.
func (f *Fake) Build(ctx context.Context, c runtime.BuildConfig) (string, error) {
	if err := f.recordCall(ctx, Call{Method: "Build", Image: c.Image}); err != nil {
		return "", err
	}
	if digest, ok := f.builtDigest(c.Image); ok {
		return digest, nil
	}
	dockerfile, err := readDockerfile(ctx, c)
	if err != nil {
		return "", err
	}
	for i, line := range strings.Split(dockerfile, "\n") {
		if err := runInstruction(ctx, c, i+1, strings.TrimSpace(line)); err != nil {
			return "", err
		}
	}
	digest := fmt.Sprintf("sha256:%x", sha256.Sum256([]byte(rand.Text())))
	f.addBuilt(c.Image, digest)
	return digest, nil
}

func readDockerfile(ctx context.Context, c runtime.BuildConfig) (string, error) {
	var archive bytes.Buffer
	if err := c.Context(ctx, "", &archive); err != nil {
		return "", err
	}
	files := tar.NewReader(&archive)
	for {
		header, err := files.Next()
		if err != nil {
			return "", &runtime.BuildError{Message: "cannot read the Dockerfile: " + err.Error()}
		}
		if path.Clean(header.Name) == path.Clean(c.Dockerfile) {
			text, err := io.ReadAll(files)
			return string(text), err
		}
	}
}

func runInstruction(ctx context.Context, c runtime.BuildConfig, line int, instruction string) error {
	if instruction == "" || strings.HasPrefix(instruction, "#") {
		return nil
	}
	step := runtime.BuildProgress{Step: strconv.Itoa(line), Name: instruction}
	step.IsTrigger = strings.HasPrefix(instruction, "ONBUILD ") // as if its base image had it
	c.Progress(step)
	var b Behaviour
	if script, ok := strings.CutPrefix(instruction, "RUN "); ok {
		for strings.HasPrefix(script, "--") {
			_, script, _ = strings.Cut(script, " ")
		}
		for id, value := range c.Secrets {
			script = strings.ReplaceAll(script, "cat /run/secrets/"+id, "echo "+string(value))
		}
		b, _ = runScript([]string{"sh", "-c", script})
	}
	for _, char := range []byte(b.Output) { // output may end anywhere
		c.Progress(runtime.BuildProgress{Step: step.Step, Stream: runtime.Stdout, Output: []byte{char}})
	}
	if !backoff.Sleep(ctx, b.RunFor) || ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if b.ExitCode != 0 {
		message := fmt.Sprintf("process did not complete successfully: exit code: %d", b.ExitCode)
		return &runtime.BuildError{Message: message, Line: line}
	}
	step.Done = true
	c.Progress(step)
	return nil
}

func (f *Fake) builtDigest(name string) (string, bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.digests[name], f.images[name]
}

func (f *Fake) addBuilt(name, digest string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.recordPull(name, digest)
	f.images[name], f.digests[name] = true, digest
	f.emit(runtime.Event{Images: true})
}

// BuiltImages implements runtime.Engine.
func (f *Fake) BuiltImages(ctx context.Context) ([]runtime.BuiltImage, error) {
	if err := f.recordCall(ctx, Call{Method: "BuiltImages"}); err != nil {
		return nil, err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	var images []runtime.BuiltImage
	for _, name := range slices.Sorted(maps.Keys(f.images)) {
		if object.IsBuiltImage(name) {
			images = append(images, runtime.BuiltImage{Name: name, Digest: f.digests[name], Bytes: 1 << 20})
		}
	}
	return images, nil
}

// RemoveBuiltImage implements runtime.Engine.
func (f *Fake) RemoveBuiltImage(ctx context.Context, name string) error {
	if err := f.recordCall(ctx, Call{Method: "RemoveBuiltImage", Image: name}); err != nil {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.images[name] && f.hasContainerOf(f.digests[name]) {
		return runtime.ErrImageInUse
	}
	delete(f.pulled, name)
	delete(f.images, name)
	f.emit(runtime.Event{Images: true, IsRemoval: true})
	return nil
}

// ImageLayers implements runtime.Engine. A Fake's image has one layer.
func (f *Fake) ImageLayers(_ context.Context, name string) ([]string, error) {
	digest, ok := f.builtDigest(name)
	if !ok {
		return nil, runtime.ErrNotBuilt
	}
	return []string{digest}, nil
}

// ExportImage implements runtime.Engine.
func (f *Fake) ExportImage(ctx context.Context, name string, _ int, w io.Writer) error {
	if err := f.recordCall(ctx, Call{Method: "ExportImage", Image: name}); err != nil {
		return err
	}
	digest, ok := f.builtDigest(name)
	if !ok {
		return runtime.ErrNotBuilt
	}
	_, err := io.WriteString(w, digest)
	return err
}

// ImportImage implements runtime.Engine.
func (f *Fake) ImportImage(ctx context.Context, source runtime.ImageSource) error {
	if err := f.recordCall(ctx, Call{Method: "ImportImage", Image: source.Name}); err != nil {
		return err
	}
	archive, err := source.Open(ctx, 0)
	if err != nil {
		return err
	}
	digest, err := io.ReadAll(archive)
	if err := errors.Join(err, archive.Close()); err != nil {
		return err
	}
	if string(digest) != source.Digest {
		return fmt.Errorf("the image's configuration does not have the digest %s", source.Digest)
	}
	f.addBuilt(source.Name, source.Digest)
	return nil
}

// PruneBuildCache implements runtime.Engine. A Fake has no cache.
func (f *Fake) PruneBuildCache(ctx context.Context, _ int64) error {
	return f.recordCall(ctx, Call{Method: "PruneBuildCache"})
}

// Available implements runtime.Engine.
func (f *Fake) Available() runtime.Availability {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.available
}
