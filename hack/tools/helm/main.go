// Command helm installs and upgrades one release with Helm's own actions, on their in-memory storage. It reads the
// request from standard input, and prints what each step has applied. Tests compare Mainstay with that.
package main

import (
	"encoding/json"
	"io"
	"log"
	"os"

	"helm.sh/helm/v4/pkg/action"
	"helm.sh/helm/v4/pkg/chart/common"
	"helm.sh/helm/v4/pkg/chart/loader/archive"
	"helm.sh/helm/v4/pkg/chart/v2/loader"
	"helm.sh/helm/v4/pkg/storage"
	"helm.sh/helm/v4/pkg/storage/driver"
)

const name, namespace = "app", "default"

type object = map[string]any

type request struct {
	Existing []object // what the cluster has besides the release
	Steps    []step
}

type step struct {
	Files  map[string]string
	Values map[string]any
}

func main() {
	var r request
	check(json.NewDecoder(os.Stdin).Decode(&r))
	c := &cluster{objects: r.Existing}
	c.Out = io.Discard
	config := action.NewConfiguration()
	config.Releases = storage.Init(driver.NewMemory())
	config.KubeClient = c
	config.Capabilities = common.DefaultCapabilities
	config.CustomTemplateFuncs = map[string]any{"lookup": c.lookup}
	var steps [][]object
	for i, s := range r.Steps {
		c.applied = nil
		check(run(config, s, i))
		steps = append(steps, c.applied)
	}
	check(json.NewEncoder(os.Stdout).Encode(steps))
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func run(config *action.Configuration, s step, index int) error {
	var files []*archive.BufferedFile
	for path, text := range s.Files {
		files = append(files, &archive.BufferedFile{Name: path, Data: []byte(text)})
	}
	chart, err := loader.LoadFiles(files)
	if err != nil {
		return err
	}
	if index > 0 {
		upgrade := action.NewUpgrade(config)
		upgrade.Namespace, upgrade.ResetValues = namespace, true // as in Flux
		_, err = upgrade.Run(name, chart, s.Values)
		return err
	}
	install := action.NewInstall(config)
	install.ReleaseName, install.Namespace = name, namespace
	_, err = install.Run(chart, s.Values)
	return err
}
