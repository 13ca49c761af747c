package localsource_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/buildcontext"
	"github.com/mainstay-cluster/mainstay/manifest/filetree"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/node/buildkit/localsource"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// builder joins a server's archives to a stand-in for BuildKit's copy.
type builder struct {
	server *buildcontext.Cache
	agent  localsource.Cache
	spec   object.ImageBuildSpec
	copied map[string]string   // contents, by the copy's key, name, size and time
	damage func([]byte) []byte // is applied to archives of changes; may be nil
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// build checks that BuildKit ends up with the files, and returns how many bytes the server has sent.
func (b *builder) build(t *testing.T, files map[string]string) (sent int) {
	t.Helper()
	contents := map[string][]byte{}
	for name, text := range files {
		contents[name] = []byte(text)
	}
	repository := source.NewRepository(filetree.Files(contents, ""), new(filetree.DirCache))
	s, err := buildcontext.Select(t.Context(), repository, ".", &b.spec, b.server)
	must(t, err)
	config := &runtime.BuildConfig{Dockerfile: s.ArchiveDockerfile, Dir: s.ArchiveDir, ContextDigest: s.Digest}
	config.Context = func(ctx context.Context, since string, w io.Writer) error {
		archive := new(bytes.Buffer)
		if err := s.WriteArchive(ctx, archive, since, time.Now()); err != nil {
			return err
		}
		if since != "" && b.damage != nil {
			archive = bytes.NewBuffer(b.damage(archive.Bytes()))
		}
		sent += archive.Len()
		_, err := archive.WriteTo(w)
		return err
	}
	opened, err := b.agent.Open(t.Context(), config, t.TempDir())
	must(t, err)
	defer opened.Close()
	if diff := cmp.Diff(files, b.receive(t, opened)); diff != "" {
		t.Errorf("the files (-want +got):\n%s", diff)
	}
	b.agent.Keep(opened)
	return sent
}

func (b *builder) receive(t *testing.T, opened *localsource.Context) map[string]string {
	files := map[string]string{}
	must(t, opened.Files().Walk(t.Context(), "/", func(name string, entry fs.DirEntry, _ error) error {
		info, err := entry.Info()
		if err != nil || entry.IsDir() {
			return err
		}
		id := fmt.Sprint(opened.Key(), name, info.Size(), info.ModTime())
		if _, isKnown := b.copied[id]; !isKnown {
			file, err := opened.Files().Open(name)
			must(t, err)
			text, err := io.ReadAll(file)
			must(t, err)
			b.copied[id] = string(text)
		}
		files[name] = b.copied[id]
		return nil
	}))
	return files
}

func TestBuilderGetsOnlyChangesUnlessSomethingIsLost(t *testing.T) {
	const dockerfile = "FROM scratch\nCOPY . /\n"
	first := map[string]string{"Dockerfile": dockerfile, "a/b": "old", "a-b": "", "c": "a file", "d/e": "deleted"}
	for i := range 500 {
		first[fmt.Sprint("lib/", i)] = strings.Repeat(fmt.Sprint(i), 500)
	}
	second := maps.Clone(first)
	delete(second, "c")
	delete(second, "d/e")
	second["a/b"], second["c/f"] = "new", "in a directory"

	flip := func(archive []byte) []byte { return bytes.Replace(archive, []byte("new"), []byte("bad"), 1) }
	for name, lose := range map[string]func(*builder){
		"nothing":           func(*builder) {},
		"the server's list": func(b *builder) { b.server = new(buildcontext.Cache) },
		"BuildKit's copy":   func(b *builder) { clear(b.copied) },
		"a few bytes":       func(b *builder) { b.damage = flip },
		"the archive's end": func(b *builder) { b.damage = func(archive []byte) []byte { return archive[:2000] } },
	} {
		for _, spec := range []object.ImageBuildSpec{{}, {DockerfileInline: dockerfile}} {
			b := &builder{server: new(buildcontext.Cache), spec: spec, copied: map[string]string{}}
			b.build(t, first)
			lose(b)
			if sent := b.build(t, second); (sent < 20_000) != (name == "nothing") {
				t.Errorf("after the loss of %s, the server has sent %d bytes", name, sent)
			}
			b.build(t, first)
		}
	}
}
