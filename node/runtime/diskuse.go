package runtime

// DiskUse is how many bytes of the node's disk a Pod takes, apart from its images and the volumes that outlive it.
type DiskUse struct {
	Containers map[string]int64 // what each running container has written outside of volumes, and its logs
	EmptyDirs  map[string]int64 // by volume; excludes memory-backed volumes
}
