package buildcontext

import (
	"archive/tar"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/filetree"
	"github.com/mainstay-cluster/mainstay/manifest/limits"
	"github.com/mainstay-cluster/mainstay/manifest/source"
)

// files has contents by path. "-> " begins the target of a link, and "#!" an executable.
type files map[string]string

func (f files) with(more files) files {
	all := maps.Clone(f)
	maps.Copy(all, more)
	return all
}

func (f files) tree() filetree.Tree {
	contents, modes := map[string][]byte{}, filetree.Modes{}
	for name, text := range f {
		target, isLink := strings.CutPrefix(text, "-> ")
		contents[name] = []byte(target)
		if isLink {
			modes.Links = append(modes.Links, name)
		}
		if strings.HasPrefix(text, "#!") {
			modes.Executables = append(modes.Executables, name)
		}
	}
	return filetree.WithModes(contents, modes, "", "")
}

func selectFrom(t *testing.T, tree filetree.Tree, spec object.ImageBuildSpec) (*Selection, error) {
	return Select(t.Context(), source.NewRepository(tree, new(filetree.DirCache)), spec.Context, &spec, new(Cache))
}

func mustSelect(t *testing.T, f files, spec object.ImageBuildSpec) *Selection {
	t.Helper()
	s, err := selectFrom(t, f.tree(), spec)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func names(s *Selection) string {
	var all []string
	for _, f := range s.files {
		all = append(all, f.name)
	}
	return strings.Join(all, " ")
}

var application = files{"README": "", "go.mod": "", "go.sum": "", "src/a.go": "", "src/b.txt": "", "web/i.html": ""}

func TestSelectNarrowsToSources(t *testing.T) {
	const everything = "Dockerfile README go.mod go.sum src src/a.go src/b.txt web web/i.html"
	const stages = "FROM a AS One\nCOPY web .\nFROM b AS two\nCOPY go.mod .\n"
	for name, tc := range map[string]struct {
		dockerfile, target, arg, want string
	}{
		"nothing":          {dockerfile: "FROM a\nRUN true", want: ""},
		"root":             {dockerfile: "FROM a\nCOPY . .", want: everything},
		"several":          {dockerfile: "FROM a\ncopy --chown=1 go.mod ./web/ /x/", want: "go.mod web web/i.html"},
		"JSON":             {dockerfile: "FROM a\nADD [\"/go.sum\", \"x\"]", want: "go.sum"},
		"above the root":   {dockerfile: "FROM a\nCOPY ../go.mod .", want: "go.mod"},
		"pattern":          {dockerfile: "FROM a\nCOPY go.* s?c/*.go ./", want: "go.mod go.sum src src/a.go"},
		"any depth":        {dockerfile: "FROM a\nCOPY --parents src/**/*.go .", want: "src src/a.go src/b.txt"},
		"class":            {dockerfile: "FROM a\nCOPY src[^x]a.go .", want: everything},
		"continued":        {dockerfile: "FROM a\nCOPY go.mod \\\n# web\n go.sum ./", want: "go.mod go.sum"},
		"escape":           {dockerfile: "# escape=`\nFROM a\nCOPY go.mod `\n go.sum ./", want: "go.mod go.sum"},
		"variable":         {dockerfile: "FROM a\nCOPY src/$X .", want: everything},
		"quotes":           {dockerfile: "FROM a\nCOPY 'go.mod' .", want: everything},
		"heredoc":          {dockerfile: "FROM a\nCOPY <<E go.mod /x/\nCOPY . .\nE\n", want: "go.mod"},
		"address":          {dockerfile: "FROM a\nADD https://example.com/a git@example.com:b.git /", want: ""},
		"bind mount":       {dockerfile: "FROM a\nRUN --mount=type=bind,src=web,target=/w x", want: "web web/i.html"},
		"default mount":    {dockerfile: "FROM a\nRUN --mount=target=/w x", want: everything},
		"cache mount":      {dockerfile: "FROM a\nRUN --mount=type=cache,target=/w x", want: ""},
		"unknown flag":     {dockerfile: "FROM a\nRUN --context x", want: everything},
		"standard syntax":  {dockerfile: "# syntax=docker/dockerfile:1\nFROM a\nCOPY go.mod .", want: "go.mod"},
		"other syntax":     {dockerfile: "# syntax=example.com/x\nFROM a\nCOPY go.mod .", want: everything},
		"own trigger":      {dockerfile: "FROM a AS b\nONBUILD COPY web .\nFROM b", want: everything},
		"triggers of base": {dockerfile: "ARG X\nFROM $X", arg: "node:onbuild", want: everything},
		"unused stage":     {dockerfile: stages, want: "go.mod"},
		"target":           {dockerfile: stages, target: "ONE", want: "web web/i.html"},
		"from a stage":     {dockerfile: stages + "COPY --from=one src .", want: "go.mod web web/i.html"},
		"from a number":    {dockerfile: stages + "COPY --from=0 src .", want: "go.mod web web/i.html"},
		"mounted stage":    {dockerfile: stages + "RUN --mount=from=one,target=/x x", want: "go.mod web web/i.html"},
		"default argument": {dockerfile: "ARG X=two\n" + stages + "FROM $X", want: "go.mod"},
		"given argument":   {dockerfile: "ARG X=two\n" + stages + "FROM ${X}", arg: "one", want: "web web/i.html"},
		"unknown argument": {dockerfile: stages + "FROM $TARGETARCH", want: "go.mod web web/i.html"},
	} {
		t.Run(name, func(t *testing.T) {
			spec := object.ImageBuildSpec{Target: tc.target}
			if tc.arg != "" {
				spec.Args = map[string]string{"X": tc.arg}
			}
			s := mustSelect(t, application.with(files{"Dockerfile": tc.dockerfile}), spec)
			if got := names(s); got != tc.want {
				t.Errorf("files = %q, want %q", got, tc.want)
			}
			if s.Narrowed != (tc.want != everything) {
				t.Errorf("Narrowed = %t", s.Narrowed)
			}
		})
	}
}

func TestSelectAppliesIgnoreFile(t *testing.T) {
	for name, tc := range map[string]struct {
		more files
		want string
	}{
		"patterns":        {files{".dockerignore": ".*\nD*\ngo.*\n**/*.txt\n/web"}, "README src src/a.go"},
		"emptied folder":  {files{".dockerignore": "*\n!web\nweb/*"}, "web"},
		"exception":       {files{".dockerignore": "*\n!src/a.go"}, "src src/a.go"},
		"deep exception":  {files{".dockerignore": "*\n!**/*.html"}, "web web/i.html"},
		"of a Dockerfile": {files{".dockerignore": "README", "Dockerfile.dockerignore": "*\n!README"}, "README"},
	} {
		t.Run(name, func(t *testing.T) {
			f := application.with(files{"Dockerfile": "FROM a\nCOPY . ."}).with(tc.more)
			if got := names(mustSelect(t, f, object.ImageBuildSpec{})); got != tc.want {
				t.Errorf("files = %q, want %q", got, tc.want)
			}
		})
	}
}

func TestSelectFollowsOnlyLinksInSources(t *testing.T) {
	for from, want := range map[string]string{
		"dir":          "dir dir/link",
		"dir/link":     "Dockerfile dir dir/link shortcut target target/a",
		"dir/link dir": "Dockerfile dir dir/link shortcut target target/a",
		"dir/lin[k]":   "Dockerfile dir dir/link shortcut target target/a",
		"shortcut/a":   "Dockerfile dir dir/link shortcut target target/a",
	} {
		f := files{"Dockerfile": "FROM a\nCOPY " + from + " .", "target/a": ""}
		f["dir/link"], f["shortcut"] = "-> ../target/a", "-> target"
		if got := names(mustSelect(t, f, object.ImageBuildSpec{})); got != want {
			t.Errorf("COPY %s: files = %q, want %q", from, got, want)
		}
	}
}

func TestSelectRefuses(t *testing.T) {
	pointer := filetree.LFSHeader + "oid sha256:0\nsize 1\n"
	for want, tc := range map[string]struct {
		more files
		spec object.ImageBuildSpec
	}{
		"spec.context: api is not in Git":                {spec: object.ImageBuildSpec{Context: "api"}},
		"spec.context: points outside the repository":    {spec: object.ImageBuildSpec{Context: "../api"}},
		"spec.context: README is a file":                 {spec: object.ImageBuildSpec{Context: "README"}},
		"spec.dockerfile: src/Dockerfile is not in Git":  {spec: object.ImageBuildSpec{Context: "src"}},
		"spec.dockerfile: src is a directory":            {spec: object.ImageBuildSpec{Dockerfile: "src"}},
		`spec.target: the Dockerfile has no stage "dev"`: {spec: object.ImageBuildSpec{Target: "dev"}},
		"spec.dockerfileInline: line 1: the Dockerfile":  {spec: object.ImageBuildSpec{DockerfileInline: "RUN x"}},
		"Dockerfile:2: unterminated heredoc":             {more: files{"Dockerfile": "FROM a\nRUN <<E\n"}},
		"Dockerfile:2: dist is not in Git":               {more: files{"Dockerfile": "FROM a\nCOPY dist ."}},
		"Dockerfile:2: src is excluded by .dockerignore": {more: files{".dockerignore": "src"}},
		"spec.context: .dockerignore has an invalid":     {more: files{".dockerignore": "[a"}},
		"spec.context: src/logo is a Git LFS pointer":    {more: files{"src/logo": pointer}},
	} {
		f := application.with(files{"Dockerfile": "FROM a\nCOPY src ."}).with(tc.more)
		_, err := selectFrom(t, f.tree(), tc.spec)
		mistake, ok := errors.AsType[*Error](err)
		if !ok {
			t.Errorf("error = %v, want %q", err, want)
			continue
		}
		got := mistake.Field + ": " + mistake.Message
		if mistake.Path != "" {
			got = fmt.Sprintf("%s:%d: %s", mistake.Path, mistake.Line, mistake.Message)
		}
		if !strings.HasPrefix(got, want) {
			t.Errorf("error = %q, want %q", got, want)
		}
	}
}

// hugeTree says that each file has more than half of what a context may have.
type hugeTree struct{ filetree.Tree }

func (t hugeTree) Whole() (filetree.Tree, string) { return t, "" }

func (hugeTree) Stat(context.Context, filetree.Entry, int64) (filetree.Blob, error) {
	return filetree.Blob{ID: "1", Size: limits.ContextBytes/2 + 1}, nil
}

func TestSelectLimitsSize(t *testing.T) {
	tree := hugeTree{application.tree()}
	if _, err := selectFrom(t, tree, object.ImageBuildSpec{DockerfileInline: "FROM a\nCOPY web ."}); err != nil {
		t.Errorf("one file: %v", err)
	}
	_, err := selectFrom(t, tree, object.ImageBuildSpec{DockerfileInline: "FROM a\nCOPY src ."})
	if err == nil || !strings.Contains(err.Error(), "with src/b.txt, the files of the build have more than 1024 MiB") {
		t.Errorf("two files: error = %v", err)
	}
}

func TestP4DigestChangesOnlyWithInputs(t *testing.T) {
	base := files{"Dockerfile": "FROM a\nCOPY src .", "src/a": "target", "README": ""}
	before := mustSelect(t, base, object.ImageBuildSpec{})
	for want, change := range map[string]files{
		"":           {"README": "new", "docs/a": ""},
		"Dockerfile": {"Dockerfile": "FROM b\nCOPY src ."},
		"src/b":      {"src/b": ""},
		"src/a":      {"src/a": "-> target"},
	} {
		after := mustSelect(t, base.with(change), object.ImageBuildSpec{})
		if got := strings.Join(ChangedFiles(before, after), " "); got != want {
			t.Errorf("ChangedFiles = %q, want %q", got, want)
		}
		if isSame := after.Digest == before.Digest; isSame != (want == "") {
			t.Errorf("after %v, the digest is the same: %t", change, isSame)
		}
	}
	moved := files{"build/web": base["Dockerfile"], "app/src/a": base["src/a"]}
	if mustSelect(t, moved, object.ImageBuildSpec{Context: "app", Dockerfile: "../build/web"}).Digest != before.Digest {
		t.Error("moving the files changes the digest")
	}
}

func TestChangedFilesFollowsTheOrderOfTheWalk(t *testing.T) {
	spec := object.ImageBuildSpec{DockerfileInline: "FROM a\nCOPY . ."}
	kept := files{"a/b": "", "a-b": "", "a.b/c": "", "z": ""}
	before := mustSelect(t, kept.with(files{"a/c": "", "m": "", "x": "old"}), spec)
	after := mustSelect(t, kept.with(files{"a+": "", "m/n": "", "x": "new"}), spec)
	if got, want := strings.Join(ChangedFiles(before, after), " "), "a+ a/c m m/n x"; got != want {
		t.Errorf("ChangedFiles = %q, want %q", got, want)
	}
}

// A new hash for the same inputs would rebuild and restart every application after an upgrade.
func TestP17HashIsStable(t *testing.T) {
	spec := object.ImageBuildSpec{Target: "b", Args: map[string]string{"A": "1"}, Labels: map[string]string{"a": "b"}}
	f := files{"Dockerfile": "FROM a AS b\nCOPY . .", "bin/run": "#!/bin/sh", "link": "-> bin"}
	spec.Resolved.Context = mustSelect(t, f, spec).BuildContext
	if got, want := Hash(&spec), "74ebccdbe3b40053880b3c56"; got != want {
		t.Errorf("Hash = %s, want %s", got, want)
	}
}

func TestWriteArchive(t *testing.T) {
	base := files{"bin/run": "#!/bin/sh", "link": "-> bin/run"}
	for name, tc := range map[string]struct {
		more                    files
		wantDockerfile, wantDir string
		want                    []string
	}{
		"Dockerfile is copied": {
			more:           files{"Dockerfile": "FROM a\nCOPY . ."},
			wantDockerfile: "Dockerfile",
			want: []string{
				"Dockerfile 644 FROM a\nCOPY . .", "bin/ 755 ", "bin/run 755 #!/bin/sh", "link 777 bin/run",
			},
		},
		"narrowed": {
			more:           files{"Dockerfile": "FROM a\nCOPY bin ."},
			wantDockerfile: ".mainstay.Dockerfile",
			want: []string{
				"bin/ 755 ", "bin/run 755 #!/bin/sh", ".mainstay.Dockerfile 644 FROM a\nCOPY bin .",
			},
		},
		"Dockerfile is ignored": {
			more:           files{"Dockerfile": "FROM a\nCOPY . .", ".dockerignore": "*\n!link"},
			wantDockerfile: ".mainstay.Dockerfile",
			wantDir:        "context",
			want: []string{
				"context/ 755 ", "context/link 777 bin/run", ".mainstay.Dockerfile 644 FROM a\nCOPY . .",
			},
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := mustSelect(t, base.with(tc.more), object.ImageBuildSpec{})
			if s.ArchiveDockerfile != tc.wantDockerfile || s.ArchiveDir != tc.wantDir {
				t.Errorf("the Dockerfile is %q, and the context %q", s.ArchiveDockerfile, s.ArchiveDir)
			}
			if diff := cmp.Diff(append([]string{"./ 755 "}, tc.want...), archiveOf(t, s)); diff != "" {
				t.Errorf("archive (-want +got):\n%s", diff)
			}
		})
	}
}

// archiveOf returns the name, mode and content of each member.
func archiveOf(t *testing.T, s *Selection) (members []string) {
	t.Helper()
	var archive bytes.Buffer
	now := time.Unix(1_700_000_000, 0)
	if err := s.WriteArchive(t.Context(), &archive, "", now); err != nil {
		t.Fatal(err)
	}
	for r := tar.NewReader(&archive); ; {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			return members
		}
		if err != nil || !h.ModTime.Equal(now) {
			t.Fatalf("member %+v: %v", h, err)
		}
		content, _ := io.ReadAll(r) // a short one fails the comparison
		members = append(members, fmt.Sprintf("%s %o %s%s", h.Name, h.Mode, content, h.Linkname))
	}
}

func TestFilesBeforeALinkInASourceAreCountedOnce(t *testing.T) {
	f := files{"a": "12", "z": "-> a"}
	s := mustSelect(t, f, object.ImageBuildSpec{DockerfileInline: "FROM a\nCOPY a z ./"})
	if s.Files != 2 || s.Bytes != 3 {
		t.Errorf("%d files with %d bytes, want 2 with 3", s.Files, s.Bytes)
	}
}
