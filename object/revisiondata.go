package object

import (
	"encoding/json"
	"fmt"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
)

// revisionData is the content of a ControllerRevision: a patch that restores a template, in Kubernetes' format.
type revisionData struct {
	Spec struct {
		Template struct {
			Patch string `json:"$patch"`
			corev1.PodTemplateSpec
		} `json:"template"`
	} `json:"spec"`
}

// RevisionOf returns the data of the ControllerRevision that keeps a template.
func RevisionOf(template *corev1.PodTemplateSpec) ([]byte, error) {
	var data revisionData
	data.Spec.Template.Patch = "replace"
	data.Spec.Template.PodTemplateSpec = *template
	return json.Marshal(data)
}

// RevisionTemplate returns the template that a ControllerRevision keeps.
func RevisionTemplate(revision *appsv1.ControllerRevision) (*corev1.PodTemplateSpec, error) {
	var data revisionData
	if err := json.Unmarshal(revision.Data.Raw, &data); err != nil {
		return nil, fmt.Errorf("read the template in ControllerRevision %s: %w", revision.Name, err)
	}
	return &data.Spec.Template.PodTemplateSpec, nil
}
