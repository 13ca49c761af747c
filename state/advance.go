package state

// Advanced returns the same state at a later version v, as if a store had reached v by itself. Objects keep their
// versions. The staged parts of an unfinished transaction are dropped. It panics if v is older than the snapshot.
func (s *Snapshot) Advanced(v Version) *Snapshot {
	if v < s.Version {
		panic("state: a store cannot go back to an earlier version")
	}
	later := *s
	later.Version, later.staged = v, staging{}
	return &later
}
