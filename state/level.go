package state

import (
	"errors"
	"fmt"
	"math"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
)

// Levels are the storage format levels. Each new format comes with a new level, and nothing is written in that format
// before the whole cluster has reached that level. So servers of different versions can always read what the others
// write.
type Levels struct {
	Known   int                // the newest level that this binary can read
	Reached func(r Reader) int // the cluster's level; it never decreases, because stored data may need it
}

// SetLevels sets the levels of a schema. A schema without levels reads and writes every format it knows.
func SetLevels(s *Schema, l Levels) { s.levels = l }

// Level returns the newest storage format level that this binary can read.
func (s *Schema) Level() int { return s.levels.Known }

// clusterLevel returns the level that all servers can read.
func (s *Schema) clusterLevel(r Reader) int {
	if s.levels.Reached == nil {
		return math.MaxInt
	}
	return s.levels.Reached(r)
}

var (
	// ErrNewerFormat is the last part of an error about data in a format that this binary does not know.
	ErrNewerFormat = errors.New("was written by a newer Mainstay version: upgrade this server")
	// ErrLevelTooLow means that some servers of the cluster could not read the data yet.
	ErrLevelTooLow = errors.New("not supported by all servers yet")
)

// checkLevel returns an error if o, of kind k, needs a higher level than the cluster has reached.
func (tx *Txn) checkLevel(k object.Kind, o object.Object) error {
	required, subject := k.Since, "objects of kind "+k.Kind
	if k.RequiredLevel != nil && k.RequiredLevel(o) > required {
		required, subject = k.RequiredLevel(o), "new fields of kind "+k.Kind
	}
	if required < dockeropts.DockerOptionsLevel && dockeropts.HasDockerOptions(k.PodAnnotations(o)) {
		required, subject = dockeropts.DockerOptionsLevel, "Compose projects and Docker options"
	}
	if required == 0 {
		return nil
	}
	if clusterLevel := tx.base.schema.clusterLevel(tx); required > clusterLevel {
		return fmt.Errorf(
			"%w: %s need storage format level %d, but the cluster is at level %d: upgrade the other servers",
			ErrLevelTooLow, subject, required, clusterLevel)
	}
	return nil
}

// checkLevel returns an error if the cluster has reached a higher level than this binary knows, even if nothing of that
// level was written yet.
func (s *Snapshot) checkLevel() error {
	levels := s.schema.levels
	if levels.Reached == nil {
		return nil
	}
	if clusterLevel := levels.Reached(s); clusterLevel > levels.Known {
		return fmt.Errorf("the cluster is at storage format level %d, but this server supports up to %d: its data %w",
			clusterLevel, levels.Known, ErrNewerFormat)
	}
	return nil
}
