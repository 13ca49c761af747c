package externalsecret

import (
	"context"
	"fmt"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/mainstay-cluster/mainstay/internal/object/addon"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/esapi"
	"github.com/mainstay-cluster/mainstay/internal/object/kube"
	"github.com/mainstay-cluster/mainstay/manifest/gotemplate"
)

// maxRenderInput limits the templates and data that are sent to one child process, in bytes.
const maxRenderInput = 16 << 20

// buildSecret returns the target of an ExternalSecret with these values.
func (m *manager) buildSecret(
	ctx context.Context, e *esapi.ExternalSecret, values map[string][]byte,
) (*corev1.Secret, error) {
	template := e.Spec.Target.Template
	if template == nil {
		metadata := addon.SecretTemplateMetadata{Labels: e.Labels, Annotations: e.Annotations}
		template = &esapi.SecretTemplate{Metadata: metadata}
	}
	data, err := m.renderData(ctx, template, values)
	if err != nil {
		return nil, err
	}
	secret := &corev1.Secret{
		ObjectMeta: metav1.ObjectMeta{
			Namespace:   e.Namespace,
			Name:        e.TargetName(),
			Labels:      maps.Clone(template.Metadata.Labels),
			Annotations: maps.Clone(template.Metadata.Annotations),
		},
		Type: template.Type,
		Data: data,
	}
	if e.Spec.Target.Immutable {
		secret.Immutable = new(true)
	}
	kube.Default(secret)
	if errs := kube.Validate(secret); len(errs) > 0 {
		return nil, invalidSecret(errs[0])
	}
	metav1.SetMetaDataAnnotation(&secret.ObjectMeta, esapi.ExternalSecretAnnotation, e.Name)
	return secret, nil
}

// invalidSecret names a key only if the Secret's type requires it. Other keys may come from a response.
func invalidSecret(err *field.Error) error {
	subject := "a key or value"
	if err.Type == field.ErrorTypeRequired {
		subject = err.Field
	}
	return fmt.Errorf("the Secret would be invalid: %s %s", subject, kube.Message("Secret", err))
}

func (m *manager) renderData(
	ctx context.Context, template *esapi.SecretTemplate, values map[string][]byte,
) (map[string][]byte, error) {
	if len(template.Data) == 0 {
		return values, nil
	}
	request := gotemplate.Request{Values: values}
	for _, key := range slices.Sorted(maps.Keys(template.Data)) {
		request.Templates = append(request.Templates, gotemplate.Template{Name: key, Text: template.Data[key]})
	}
	outputs, err := m.render(ctx, []gotemplate.Request{request})
	if err != nil {
		return nil, err
	}
	data := map[string][]byte{}
	if template.MergePolicy == esapi.TemplateMerge {
		maps.Copy(data, values)
	}
	for i, t := range request.Templates {
		data[t.Name] = outputs[i]
	}
	return data, nil
}

// render is Render with limits. It starts no process if all templates are plain text.
func (m *manager) render(ctx context.Context, requests []gotemplate.Request) (outputs [][]byte, err error) {
	size, isLiteral := 0, true
	for _, request := range requests {
		size += sizeOf(request.Values)
		for _, group := range request.Groups {
			size += sizeOf(group)
		}
		for _, t := range request.Templates {
			size += len(t.Text)
			if size > maxRenderInput {
				return nil, fmt.Errorf("the templates and their data are larger than %d MiB", maxRenderInput>>20)
			}
			isLiteral = isLiteral && gotemplate.IsLiteral(t.Text)
			outputs = append(outputs, []byte(t.Text))
		}
	}
	if isLiteral {
		return outputs, nil
	}
	if m.renders.Acquire(ctx, 1) != nil {
		return nil, context.Cause(ctx)
	}
	defer m.renders.Release(1)
	return m.Render(ctx, requests)
}
