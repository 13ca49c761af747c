package load

// These limits protect a server from trees that would take too much memory or time. They are far above what a
// repository of manifests needs, and the message about a tree that exceeds one names it.
const (
	maxObjectBytes  = 3 << 20  // as in Kubernetes; validation limits ConfigMaps and Secrets to 1 MiB of data
	maxTreeBytes    = 32 << 20 // all manifests of a tree together
	maxEntries      = 20_000   // files and directories of a tree, manifests or not
	maxDirDepth     = 32       // levels of nested directories
	maxNesting      = 64       // levels of nested objects and lists; a Pod spec needs 13
	maxObjects      = 50_000   // objects that one revision may change
	maxFileProblems = 500      // problems of one file that are listed
	maxNameBytes    = 255      // the name of a file or directory, as on every file system
	maxIgnoreBytes  = 64 << 10 // a .mainstayignore
	maxLinkBytes    = 4096     // the target of a symbolic link: PATH_MAX
	maxDirBytes     = 8 << 20  // a Git tree object: 20 000 names of 255 bytes are 5.6 MB

	// maxUnread is how many names of objects are kept from the unreadable parts of a tree. If there are more, any
	// object counts as possibly declared there.
	maxUnread = 50_000

	// maxGrowth is how many bytes a document may grow by when all aliases are written out.
	maxGrowth = 1 << 20
	// valueCost is added to the size of each value's text, so that aliases of tiny values are limited too.
	valueCost = 2
)

// MaxFileBytes is the size up to which files are read. Loading takes 0.4 s and 45 MiB of memory for each MiB of
// Deployments, whether they are in one file or in many. A file that is one single list takes half as much memory again
// while it is parsed.
const MaxFileBytes = 8 << 20
