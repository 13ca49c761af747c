package buildcontext

import (
	"path"
	"slices"
	"strings"

	"github.com/moby/buildkit/frontend/dockerfile/command"
)

const (
	maxDestinations = 100  // bounds a Summary
	maxPathBytes    = 4096 // PATH_MAX
)

// Destination is where a COPY or an ADD puts files in the image.
type Destination struct {
	Path string `json:"path"` // absolute and clean
	Line int    `json:"line"`
}

// destinationsOf returns the destinations in a stage and in those that it starts from, as far as they are literal. dir
// is its last working directory, or "" if that is not known.
func (a *analyzer) destinationsOf(i int) (all []Destination, dir string) {
	if parent := a.stageNamed(a.stages[i].base, i); parent >= 0 {
		all, dir = a.destinationsOf(parent)
	} else if a.stages[i].base == "scratch" {
		dir = "/"
	}
	for _, n := range a.stages[i].nodes {
		words := wordsOf(n)
		if len(words) == 0 || len(all) == maxDestinations {
			continue
		}
		name := a.absolute(dir, words[len(words)-1])
		switch instruction := strings.ToLower(n.Value); {
		case instruction == command.Workdir:
			dir = name
		case slices.Contains([]string{command.Copy, command.Add}, instruction) && name != "":
			all = append(all, Destination{Path: name, Line: n.StartLine})
		}
	}
	return all, dir
}

// absolute returns the path that a word means in a working directory, or "" if that is not known.
func (a *analyzer) absolute(dir, word string) string {
	switch {
	case strings.ContainsAny(word, a.special), len(dir)+len(word) > maxPathBytes:
		return ""
	case path.IsAbs(word):
		return path.Clean(word)
	case dir == "":
		return ""
	}
	return path.Join(dir, word)
}
