package stack

import (
	"context"
	"strings"

	"github.com/aureole-cloud/aureole/core/services/stack/template"
)

// maxSecretReferences is how many dynamic references to secrets a resource may have.
const maxSecretReferences = 60

// resolveSecrets replaces the dynamic references in the properties of a request. In q.Previous it resolves only the
// references that the new properties also use, because the other secrets may no longer exist.
//
// This is the last expansion of a template, so each value is counted, in its escaped size, before it is inserted. A
// step reads each secret once, however often it polls.
func (r *run) resolveSecrets(ctx context.Context, t *task, q *Request) error {
	if t.kind.NoSecrets {
		return nil
	}
	uses, size := 0, 0
	resolved, err := template.Resolve(q.Properties, func(service, key string) (any, error) {
		uses++
		if uses > maxSecretReferences || service != "ssm-secure" && service != "secretsmanager" {
			return nil, template.Invalid(
				"A resource may have at most %d dynamic references to ssm-secure and secretsmanager.",
				maxSecretReferences)
		}
		v, err := r.readSecret(ctx, t, service, key)
		if err != nil {
			return nil, err
		}
		q.AddSecret(template.Text(v))
		size += template.Size(v)
		return v, r.countSecretBytes(t, size)
	})
	if err != nil || uses == 0 {
		return err
	}
	// Keep the unresolved properties as the form that may be shown.
	q.Masked, q.Properties = q.Shown(), resolved.(template.Object)
	if q.Type == StackType { // the nested stack would resolve its parameters again
		if err := template.RejectReferences(resolved, "the value of a secret"); err != nil {
			return err
		}
	}
	if q.Previous == nil {
		return nil
	}
	// Bound this expansion too: the update being rolled back may have failed because it was too large.
	left := 2*size + 64<<10
	resolved, err = template.Resolve(q.Previous.Properties, func(service, key string) (any, error) {
		v := t.secrets[service+":"+key]
		if v == nil || left <= 0 {
			// nil leaves the reference unresolved.
			return nil, nil
		}
		left -= template.Size(v)
		return v, nil
	})
	if err == nil {
		q.Previous.Properties = resolved.(template.Object)
	}
	return nil
}

func (r *run) readSecret(ctx context.Context, t *task, service, key string) (any, error) {
	if v, ok := t.secrets[service+":"+key]; ok {
		return v, nil
	}
	v, err := r.Cloud.Lookup(ctx, r.who, service, key)
	if err != nil {
		return nil, err
	}
	if t.secrets == nil {
		t.secrets = map[string]any{}
	}
	t.secrets[service+":"+key] = v
	return v, nil
}

// countSecretBytes records that the secrets in the properties of a task have grown to size bytes.
func (r *run) countSecretBytes(t *task, size int) error {
	if size <= t.secretBytes {
		return nil
	}
	if size > template.MaxValueBytes || r.secretBytes.Add(int64(size-t.secretBytes)) > maxStackBytes {
		return template.Invalid(
			"The values of dynamic references may have at most %d bytes in a resource, and %d in a stack.",
			template.MaxValueBytes, maxStackBytes)
	}
	t.secretBytes = size
	return nil
}

// checkSecureStrings rejects references to ssm-secure in the properties for which AWS rejects them. Development builds
// accepted them everywhere, so a deployed property may keep them.
func (t *task) checkSecureStrings(spec *Spec) error {
	uses := func(s *Spec, property string) bool {
		return strings.Contains(template.Text(s.Properties[property]), "{{resolve:ssm-secure:")
	}
	for _, property := range template.Names(spec.Properties) {
		deployed := t.Current != nil && uses(&t.Current.Spec, property)
		if property != t.kind.SecureStringProperty && !deployed && uses(spec, property) {
			return template.Invalid("SSM Secure reference is not supported in: [%s/Properties/%.255s]", t.Type, property)
		}
	}
	return nil
}
