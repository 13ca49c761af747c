package testhost

import (
	"os"
	"path/filepath"
	"testing"
)

// engineEnv chooses the Docker Engine of all hosts, with its client and Compose: "current", which is the default, or
// "installed".
const engineEnv = "MAINSTAY_TEST_ENGINE"

// UsesCurrentEngine reports whether the hosts run the engine that hack/current-engine.sh has unpacked. Otherwise they
// run the one that is installed on this machine, whatever its version.
func UsesCurrentEngine() bool { return os.Getenv(engineEnv) != "installed" }

// ChooseCurrentEngine makes the hosts of this test run the current engine, whatever the environment says.
func ChooseCurrentEngine(t testing.TB) { t.Setenv(engineEnv, "current") }

// currentEngineDir returns the directory that hack/current-engine.sh fills.
func currentEngineDir() string {
	cache, _ := os.UserCacheDir() // requireEngine reports that the directory is missing
	return filepath.Join(cache, "mainstay", "engine")
}

// requireEngine fails the test unless the chosen engine is on this machine.
func requireEngine(t testing.TB) {
	t.Helper()
	switch choice := os.Getenv(engineEnv); choice {
	case "installed":
	case "", "current":
		if _, err := os.Stat(currentEngineDir()); err != nil {
			t.Fatalf("%v: run hack/current-engine.sh, or set %s=installed", err, engineEnv)
		}
	default:
		t.Fatalf("%s is %q: want current or installed", engineEnv, choice)
	}
}

// enginePath returns the PATH in which the chosen engine finds its helper programs.
func enginePath() string {
	if !UsesCurrentEngine() {
		return os.Getenv("PATH")
	}
	return currentEngineDir() + string(os.PathListSeparator) + os.Getenv("PATH")
}

// resolveProgram returns the path of the current engine's program with this name, if the hosts use it. It returns any
// other name unchanged.
func resolveProgram(name string) string {
	path := filepath.Join(currentEngineDir(), name)
	if _, err := os.Stat(path); err != nil || !UsesCurrentEngine() {
		return name
	}
	return path
}
