package valuediff

import (
	"sigs.k8s.io/yaml"

	"github.com/keelson-db/keelson/internal/base/kubeobject"
)

// decodeObject returns the Kubernetes object in a value, or nil. Secrets stay encoded, so that no command prints them in passing.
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

// objects adds the difference between Kubernetes objects, and reports whether it has found one.
func (d *difference) objects(before, after []byte) bool {
	old, object := decodeObject(before), decodeObject(after)
	if object != nil && (old != nil || before == nil) {
		d.members("", withoutNil(old), object)
	}
	return len(d.lines) > 0
}

func withoutNil(object map[string]any) map[string]any {
	if object == nil {
		return map[string]any{}
	}
	return object
}
