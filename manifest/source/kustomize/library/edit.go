package library

//lint:file-ignore SA1019 Kustomize still reads its old fields, and many repositories have them.

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"

	"sigs.k8s.io/kustomize/api/types"
	"sigs.k8s.io/yaml"
)

// Edits replace what kustomize would fetch or render by files.
type Edits struct {
	Paths     map[string]string // the new paths of addresses, by field; "" removes a resource or a component
	Resources []string          // additional resources
	Removed   []string          // entries of patches, replicas and generators, such as patches[2]
}

// Edit returns the text of a kustomization with edits, and without charts. It may list nothing.
func Edit(original *Kustomization, edits Edits) ([]byte, error) {
	edit := func(field string, paths []string) (edited []string) {
		for i, name := range paths {
			if other, ok := edits.Paths[fmt.Sprintf("%s[%d]", field, i)]; ok {
				name = other
			}
			if name != "" {
				edited = append(edited, name)
			}
		}
		return edited
	}
	k := *original
	k.Resources = append(edit("resources", k.Resources), edits.Resources...)
	k.Bases = edit("bases", k.Bases)
	k.Components = edit("components", k.Components)
	k.ConfigMapGenerator, k.SecretGenerator = slices.Clone(k.ConfigMapGenerator), slices.Clone(k.SecretGenerator)
	for i := range k.ConfigMapGenerator {
		edits.editFiles(fmt.Sprintf("configMapGenerator[%d]", i), &k.ConfigMapGenerator[i].KvPairSources)
	}
	for i := range k.SecretGenerator {
		edits.editFiles(fmt.Sprintf("secretGenerator[%d]", i), &k.SecretGenerator[i].KvPairSources)
	}
	k.Patches = without(k.Patches, "patches", edits.Removed)
	k.PatchesStrategicMerge = without(k.PatchesStrategicMerge, "patchesStrategicMerge", edits.Removed)
	k.Replicas = without(k.Replicas, "replicas", edits.Removed)
	k.ConfigMapGenerator = without(k.ConfigMapGenerator, "configMapGenerator", edits.Removed)
	k.SecretGenerator = without(k.SecretGenerator, "secretGenerator", edits.Removed)
	k.HelmCharts, k.HelmChartInflationGenerator = nil, nil
	k.MetaData = cmp.Or(k.MetaData, &types.ObjectMeta{}) // kustomize refuses a file without any field
	return yaml.Marshal(k)
}

// editFiles replaces the addresses among the files of a generator. Their keys stay the same.
func (e Edits) editFiles(field string, sources *types.KvPairSources) {
	sources.FileSources = slices.Clone(sources.FileSources)
	for i, file := range sources.FileSources {
		key, _, hasKey := strings.Cut(file, "=")
		if !hasKey {
			key = path.Base(file)
		}
		if other, ok := e.Paths[fmt.Sprintf("%s.files[%d]", field, i)]; ok {
			sources.FileSources[i] = key + "=" + other
		}
	}
}

// without returns the entries of a field that are not removed.
func without[T any](entries []T, field string, removed []string) (kept []T) {
	for i, entry := range entries {
		if !slices.Contains(removed, fmt.Sprintf("%s[%d]", field, i)) {
			kept = append(kept, entry)
		}
	}
	return kept
}
