package helper

import "embed"

// pausePrograms holds the program of a sandbox for each architecture: a static Linux executable of about 200 bytes,
// smaller than any compiler's output. The sources are next to the programs, in Go assembly. After changing a source,
// reassemble them:
//
//	go test ./node/docker -run TestPauseProgramsMatchTheirSources -update
//
// Any change gives the sandbox image a new name, so every node has to load it again.
//
//go:embed pause/*.elf
var pausePrograms embed.FS

// PauseProgram returns the only program that runs in a sandbox. It holds the namespaces, reaps orphans where the Pod
// shares its process namespace, and exits immediately on SIGTERM or SIGINT. PauseProgram returns an error for an
// unsupported architecture.
func PauseProgram(goarch string) ([]byte, error) {
	return pausePrograms.ReadFile("pause/" + goarch + ".elf")
}
