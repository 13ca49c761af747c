// Package limits holds the limits that all stages of loading share, and the budget of a load.
package limits

// These limits protect a server from trees that would take too much memory or time. They are far above what a
// repository of manifests needs, and the error message names the limit that was exceeded.
const (
	ObjectBytes  = 3 << 20  // as in Kubernetes; validation limits ConfigMaps and Secrets to 1 MiB of data
	TreeBytes    = 32 << 20 // all manifests of a tree together
	Entries      = 20_000   // files and directories of a tree, manifests or not
	DirDepth     = 32       // levels of nested directories
	Nesting      = 64       // levels of nested objects and lists; a Pod spec needs 13
	Objects      = 50_000   // objects that one revision may change
	FileProblems = 500      // problems of one file that are listed
	NameBytes    = 255      // the name of a file or directory, as on every file system
	IgnoreBytes  = 64 << 10 // a .mainstayignore
	LinkBytes    = 4096     // the target of a symbolic link: PATH_MAX
	DirBytes     = 8 << 20  // a Git tree object: 20 000 names of 255 bytes are 5.6 MB

	Applications = 5_000 // Helm releases, Flux Kustomizations and Argo CD Applications
	Rounds       = 64    // how often applications may lead to further ones, or to new values
	ChartDepth   = 6     // releases of one chart that declare each other

	ContextBytes    = 1 << 30   // the files that one build reads
	ContextEntries  = 100_000   // the files and directories that are looked at to find them
	DockerfileBytes = 256 << 10 // a Dockerfile or a .dockerignore
	BuildStages     = 1000      // of a Dockerfile
	BuildArgBytes   = 1 << 20   // what its FROM lines, and the arguments before them, expand to
	IgnorePatterns  = 10_000    // of a .dockerignore; each may become a regular expression

	// DenseValues limits the values of a document that has fewer than DenseBytes for each. Parsing takes about 500
	// bytes for each value. The largest ConfigMap stays below the limit, even with only digits and commas.
	DenseValues = 600_000
	DenseBytes  = 8 // manifests have about 20, and 13 as compact JSON

	// AliasGrowth is how many bytes a document may grow by when all aliases are expanded.
	AliasGrowth = 1 << 20
	// ValueCost is added to the size of each value's text, so that aliases of tiny values are limited too.
	ValueCost = 2
	// FileAliasBytes limits what the aliases of all documents in a file, or in a kustomization, stand for.
	FileAliasBytes = FileBytes
	// AliasValueCost is what each value adds to that: a typical line, which takes as much memory to decode.
	AliasValueCost = 32
)

// FileBytes is the maximum size of a file. Loading takes 0.4 s and 45 MiB of memory for each MiB of
// Deployments, whether they are in one file or in many. A file that is a single list takes 50% more memory
// while it is parsed.
const FileBytes = 8 << 20
