package intent

import (
	"path"
	"slices"
	"strings"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/filemode"
	gitobject "github.com/go-git/go-git/v5/plumbing/object"
	"github.com/go-git/go-git/v5/plumbing/storer"
	"go.yaml.in/yaml/v3"

	"github.com/mainstay-cluster/mainstay/internal/trailer"
)

const (
	clusterFile = "mainstay.yaml"
	// A tree can list the same directory any number of times, and a file can have any size.
	maxDirectories = 100_000
	maxClusters    = 1000
	maxFileBytes   = 256 << 10
)

// clusterParents are the usual names of a directory that has a subdirectory for each cluster.
var clusterParents = []string{"clusters", "environments", "envs", "overlays"}

// otherDirectories returns the other clusters of a tree, as if they followed the same branch. They are the directories
// with a mainstay.yaml, and the neighbors of own in one of the clusterParents. A tree that cannot be searched counts
// as having one.
func otherDirectories(objects storer.EncodedObjectStorer, root plumbing.Hash, own trailer.Scope) []trailer.Scope {
	var others []trailer.Scope
	queue := []gitobject.TreeEntry{{Name: ".", Hash: root}}
	for i := 0; i < len(queue); i++ {
		dir := queue[i].Name
		tree, err := gitobject.GetTree(objects, queue[i].Hash)
		if err != nil || len(queue) > maxDirectories || len(others) > maxClusters {
			return append(others, trailer.Scope{})
		}
		file, err := tree.File(clusterFile)
		switch {
		case dir == own.Path:
		case err == nil:
			others = append(others, ScopeOf(clusterName(file), own.Branch, dir))
		case path.Dir(dir) == path.Dir(own.Path) && slices.Contains(clusterParents, path.Base(path.Dir(dir))):
			others = append(others, ScopeOf("", own.Branch, dir))
		}
		for _, entry := range tree.Entries {
			// .github/workflows/mainstay.yaml is no cluster.
			if entry.Mode == filemode.Dir && !strings.HasPrefix(entry.Name, ".git") {
				queue = append(queue, gitobject.TreeEntry{Name: path.Join(dir, entry.Name), Hash: entry.Hash})
			}
		}
	}
	return others
}

// clusterName returns the name in a mainstay.yaml, or "" if the file is invalid.
func clusterName(file *gitobject.File) string {
	if file.Size > maxFileBytes {
		return ""
	}
	var cluster struct{ Metadata struct{ Name string } }
	text, err := file.Contents()
	if err != nil || yaml.Unmarshal([]byte(text), &cluster) != nil {
		return ""
	}
	return cluster.Metadata.Name
}
