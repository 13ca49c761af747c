package gitsync

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/load"
)

// clusterFile holds the cluster's own settings, at the root of --path.
const clusterFile = "mainstay.yaml"

// manifestExtensions lists the file extensions of manifests, for messages.
const manifestExtensions = ".yaml, .yml or .json"

// EmptyError means that the branch is readable but contains no manifests.
type EmptyError struct{ Branch, Path string }

func (e *EmptyError) Error() string {
	if e.Path == "" {
		return fmt.Sprintf("branch %s has no manifests yet: push some, in files ending in %s",
			e.Branch, manifestExtensions)
	}
	return fmt.Sprintf("branch %s has no manifests below %s: push some there, in files ending in %s, or check --path",
		e.Branch, e.Path, manifestExtensions)
}

// InitialStatus returns the status of a cluster that has not read its repository yet.
func InitialStatus(c Config) object.ClusterStatus {
	repo, _ := c.Location() // the server does not start with an invalid location
	dir, _ := c.directory()
	return object.ClusterStatus{Repo: repo, Branch: c.Branch, Path: dir}
}

// UnreadableStatus returns the status of a new cluster that cannot read its repository, with cause as its error.
func UnreadableStatus(c Config, cause error) object.ClusterStatus {
	status := InitialStatus(c)
	status.Error, status.ErrorAt = sanitizeText(withoutUserinfo(cause.Error())), timestamp(time.Now())
	if errors.As(cause, new(unreadableError)) {
		meta.SetStatusCondition(&status.Conditions, metav1.Condition{
			Type:   conditionUnreachable,
			Status: metav1.ConditionTrue,
			Reason: "FetchFailed",
		})
	}
	return status
}

const conditionUnreachable = "RepositoryUnreachable"

// unreadableError means that a repository cannot be read at all. Pushing a commit cannot fix this error.
type unreadableError struct{ error }

func (e unreadableError) Unwrap() error { return e.error }

// IsUnreachable reports whether a status from UnreadableStatus says that the repository cannot be read at all.
func IsUnreachable(status *object.ClusterStatus) bool {
	return meta.IsStatusConditionTrue(status.Conditions, conditionUnreachable)
}

// ReadCluster returns the Cluster that the branch's head declares, nil if it declares none. A new server calls it
// first, because it needs the cluster's id to recognise containers. After an error the server must not choose an id,
// since the repository may still declare one. That also applies to EmptyError: the first push may contain a
// mainstay.yaml. Without a c.CacheDir, the copy of a remote repository is temporary.
func ReadCluster(ctx context.Context, c Config) (*object.Cluster, error) {
	dir, err := c.directory()
	if err != nil {
		return nil, err
	}
	if c.CacheDir == "" {
		parent, err := os.MkdirTemp("", "mainstay-")
		if err != nil {
			return nil, err
		}
		defer os.RemoveAll(parent)
		c.CacheDir = filepath.Join(parent, "git")
	}
	src, err := openRepository(c)
	if err != nil {
		return nil, unreadableError{err}
	}
	defer src.Close()
	tip, err := src.head(ctx, c.Branch)
	if errors.As(err, new(noBranchError)) {
		return nil, err
	}
	if err != nil {
		return nil, unreadableError{err}
	}
	objects, err := src.objects(ctx, tip, useCache)
	if err != nil {
		return nil, unreadableError{err}
	}
	if _, err := c.CheckSignature(ctx, objects, tip.hash); err != nil {
		return nil, fmt.Errorf("verify commit %s: %w", shortHash(tip.hash), err)
	}
	tree, err := load.Git(objects, tip.hash, dir)
	hasManifests := false
	if err == nil {
		hasManifests, err = load.HasManifests(ctx, tree)
	}
	switch {
	case errors.Is(err, load.ErrNoPath), err == nil && !hasManifests:
		return nil, &EmptyError{tip.branch, dir}
	case err != nil:
		return nil, fmt.Errorf("read commit %s: %w", tip.hash, err)
	}
	return clusterOf(ctx, tree)
}

func clusterOf(ctx context.Context, tree load.Tree) (*object.Cluster, error) {
	entries, err := tree.List(ctx, load.Entry{})
	if err != nil {
		return nil, fmt.Errorf("list the repository: %w", err)
	}
	for _, entry := range entries {
		if entry.Path != clusterFile || entry.Mode != load.ModeFile {
			continue
		}
		text, err := tree.Read(ctx, entry, load.MaxFileBytes)
		if err != nil {
			return nil, fmt.Errorf("read %s: %w", clusterFile, err)
		}
		return parseCluster(ctx, text, tree.Prefix())
	}
	return nil, nil
}

func parseCluster(ctx context.Context, text []byte, prefix string) (*object.Cluster, error) {
	loader := load.Loader{Part: true}
	set, problems, err := loader.Load(ctx, load.Files(map[string][]byte{clusterFile: text}, prefix))
	if err != nil {
		return nil, err
	}
	if len(problems) == 0 {
		return set.Cluster, nil
	}
	var lines []string
	for _, p := range problems {
		lines = append(lines, fmt.Sprintf("%s:%d:%d: %s", p.Path, p.Line, p.Column, p.Message))
	}
	return nil, fmt.Errorf("cannot determine the cluster's name, because its settings are invalid:\n%s",
		strings.Join(lines, "\n"))
}

// recommendClusterID adds a note to every revision until the repository has the id that a rebuild needs.
func recommendClusterID(cluster *object.Cluster, c *loadedCommit) {
	if cluster == nil || cluster.Spec.ID != "" || cluster.ID() == cluster.Name {
		return
	}
	c.notes = append(slices.Clip(c.notes), object.Problem{
		Path: clusterFile,
		Code: object.CodeRecommendation,
		Message: "the containers keep the label " + cluster.ID() + ": " +
			"set spec.id: " + cluster.ID() + ", so that a rebuild from any clone adopts them",
	})
}
