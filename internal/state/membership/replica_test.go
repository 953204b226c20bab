package membership

import (
	"testing"

	"github.com/keelson-db/keelson/internal/storage"
)

func TestReplicaRow(t *testing.T) {
	for kind, want := range map[byte]Member{0: {}, 1: {Learner: true}, 3: {Learner: true, Replica: true}} {
		encoded := Encode(want)
		row := storage.NewRowReader("members", nil, encoded)
		got, removed := decodeRow(1, row)
		if err := row.End(); err != nil || removed || encoded[1] != kind || got.Learner != want.Learner || got.Replica != want.Replica {
			t.Errorf("%+v has kind %d and is read as %+v: %v", want, encoded[1], got, err)
		}
	}
}
