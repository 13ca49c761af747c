package overview

import (
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/forge"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// GitHost is what the page needs to link commits and files to the repository's host. The paths of files already begin
// with the directory of --path.
type GitHost struct {
	forge.Pages
	Active string `json:"active,omitempty"` // the commit in which Sources locate their objects
	// Remote holds the beginnings of the paths of files that come from other repositories.
	Remote   []string       `json:"remote,omitempty"`
	Followed []FollowedHost `json:"followed,omitempty"`
}

// FollowedHost is like GitHost for a submodule in spec.follow. It has no Pages if its host is not known.
type FollowedHost struct {
	forge.Pages
	Path    string   `json:"path"`
	Active  string   `json:"active"`
	Commits []string `json:"commits"` // abbreviated; those that the cluster remembers
}

func followedHosts(o *Objects, cluster *object.Cluster, pins []object.Pin) (hosts []FollowedHost) {
	for _, pin := range pins {
		host := FollowedHost{Path: pin.Path, Active: pin.Commit, Commits: []string{display.ShortCommit(pin.Commit)}}
		host.Pages, _ = forge.AddressOf(cluster, pin.Name()).Pages(pin.Branch)
		for r := range list[*object.Revision](o, "") {
			if r.Spec.Submodule == pin.Name() {
				host.Commits = append(host.Commits, display.ShortCommit(r.Spec.Commit))
			}
		}
		hosts = append(hosts, host)
	}
	return hosts
}

// gitHostOf returns nil if the host is not known, or the user may not list the Cluster and its Revisions.
func gitHostOf(o *Objects) *GitHost {
	if !o.mayList(object.KindFor[*object.Revision](), "") {
		return nil
	}
	for cluster := range list[*object.Cluster](o, "") {
		pages, ok := forge.AddressOf(cluster, "").Pages(cluster.Status.Branch)
		if !ok {
			return nil
		}
		host := &GitHost{Pages: pages, Remote: remotePaths(o)}
		if active, ok := get[*object.Revision](o, "", cluster.Status.Revision); ok {
			host.Active, host.Followed = active.Spec.BaseCommit(), followedHosts(o, cluster, active.Spec.Pins)
		}
		return host
	}
	return nil
}

// remotePaths returns the names that the loader gives to the remote inputs of all commits, except charts.
func remotePaths(o *Objects) (paths []string) {
	for revision := range list[*object.Revision](o, "") {
		for _, input := range revision.Spec.Inputs {
			if _, name, ok := strings.Cut(input.URL, "://"); ok && input.Type != "chart" {
				paths = append(paths, strings.TrimSuffix(strings.TrimSuffix(name, "/"), ".git"))
			}
		}
	}
	slices.Sort(paths)
	return slices.Compact(paths)
}

// File is where the active commit declares an object.
type File struct {
	Path string `json:"path"`
	Line int    `json:"line"`
}

func fileOf(source *object.Source) *File {
	return &File{Path: source.Spec.Path, Line: source.Spec.Line}
}
