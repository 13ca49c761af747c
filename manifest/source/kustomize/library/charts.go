package library

//lint:file-ignore SA1019 Kustomize still reads its old fields, and many repositories have them.

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"

	"sigs.k8s.io/kustomize/api/konfig"
	"sigs.k8s.io/kustomize/api/types"
)

// ChartAnnotation marks the objects of a chart during a build. The field namespace leaves them to Helm.
const ChartAnnotation = konfig.HelmGeneratedAnnotation

// Chart is an entry of helmCharts or of helmChartInflationGenerator.
type Chart struct {
	types.HelmChart
	Field, InlineField string // the fields of the entry and of its ValuesInline
	Dir                string // where a local copy would be, relative to the kustomization
	Files              []Use  // ValuesFile if it is set, then AdditionalValuesFiles
}

// Charts returns the charts of a kustomization, and the fields that are rejected. Build never runs Helm: the caller
// renders the charts, and adds the results with Edit.
func Charts(k *Kustomization) (all []Chart, rejected []Rejection) {
	old, globals := types.SplitHelmParameters(k.HelmChartInflationGenerator)
	home := cmp.Or(cmp.Or(k.HelmGlobals, &globals).ChartHome, types.HelmDefaultHome)
	var u uses
	for i, chart := range slices.Concat(k.HelmCharts, old) {
		field, inline, file := fmt.Sprintf("helmCharts[%d]", i), ".valuesInline", ".valuesFile"
		if i >= len(k.HelmCharts) {
			field = fmt.Sprintf("helmChartInflationGenerator[%d]", i-len(k.HelmCharts))
			inline, file = ".valuesLocal", ".values"
		}
		dir := path.Join(home, chart.Name)
		if chart.Version != "" && chart.Repo != "" {
			dir = path.Join(home, chart.Name+"-"+chart.Version, chart.Name)
		}
		u.list = nil
		u.pathOrAddress(field+file, Config, chart.ValuesFile)
		u.paths(field+".additionalValuesFiles", Config, chart.AdditionalValuesFiles)
		u.checkChart(field, chart)
		all = append(all, Chart{HelmChart: chart, Field: field, InlineField: field + inline, Dir: dir, Files: u.list})
	}
	return all, u.rejected
}

func (u *uses) checkChart(field string, chart types.HelmChart) {
	if chart.Name == "" {
		u.reject(field, "needs the name of a chart")
	}
	if !slices.Contains([]string{"", "override", "merge", "replace"}, chart.ValuesMerge) {
		u.reject(field+".valuesMerge", "must be override, merge or replace")
	}
	if strings.Contains(chart.NameTemplate, "{{") {
		u.reject(field+".nameTemplate", "is a template, which is not supported: use releaseName")
	}
}
