package valuediff

import (
	"sigs.k8s.io/yaml"

	"github.com/keelson-db/keelson/internal/base/kubeobject"
)

// decodeObject returns the Kubernetes object in a value, or nil. It never decodes a Secret, so that no command reveals
// one by accident.
func decodeObject(value []byte) map[string]any {
	if len(value) > maxJSONBytes {
		return nil
	}
	object, err := kubeobject.Decode(value)
	if err != nil || object.IsSecret() {
		return nil
	}
	return object
}

// Readable returns a Kubernetes object other than a Secret in YAML, and any other value as it is.
func Readable(value []byte) []byte {
	if object := decodeObject(value); object != nil {
		if text, err := yaml.Marshal(object); err == nil {
			return text
		}
	}
	return value
}

// objects adds the difference between two Kubernetes objects, or all fields of a new one. It adds nothing for other
// values.
func (d *difference) objects(before, after []byte) {
	old, object := decodeObject(before), decodeObject(after)
	if object != nil && (old != nil || before == nil) {
		d.members("", withoutNil(old), object)
	}
}

func withoutNil(object map[string]any) map[string]any {
	if object == nil {
		return map[string]any{}
	}
	return object
}
