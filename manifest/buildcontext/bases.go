package buildcontext

import (
	"bytes"
	"slices"
	"strings"

	"github.com/moby/buildkit/frontend/dockerfile/command"
	"github.com/moby/buildkit/frontend/dockerfile/parser"
)

// BaseImage is an image that a FROM names.
type BaseImage struct {
	Image  string
	Line   int
	Offset int // of Image in the Dockerfile; -1 if it has a variable, or is not written in one piece
}

// BaseImages returns the images of all stages of a Dockerfile, in their order. It returns nil if that is invalid.
func BaseImages(dockerfile []byte) (bases []BaseImage) {
	parsed, err := parser.Parse(bytes.NewReader(dockerfile))
	if err != nil {
		return nil
	}
	lines, stages := bytes.SplitAfter(dockerfile, []byte("\n")), []string{"scratch"}
	for _, n := range parsed.AST.Children {
		words := wordsOf(n)
		if !strings.EqualFold(n.Value, command.From) || len(words) == 0 {
			continue
		}
		if !slices.Contains(stages, strings.ToLower(words[0])) {
			base := BaseImage{Image: words[0], Line: n.StartLine, Offset: -1}
			if column := wordIndex(lines[n.StartLine-1], base.Image); column >= 0 {
				base.Offset = len(bytes.Join(lines[:n.StartLine-1], nil)) + column
			}
			bases = append(bases, base)
		}
		if len(words) == 3 {
			stages = append(stages, strings.ToLower(words[2]))
		}
	}
	return bases
}

// wordIndex returns where a literal word first stands between spaces in a line, or -1.
func wordIndex(line []byte, word string) int {
	if strings.ContainsAny(word, `$"'\`) {
		return -1
	}
	spaced := strings.NewReplacer("\t", " ", "\r", " ", "\n", " ").Replace(string(line))
	i := strings.Index(spaced+" ", " "+word+" ")
	if i < 0 {
		return -1
	}
	return i + 1
}
