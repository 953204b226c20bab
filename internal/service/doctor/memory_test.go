package doctor

import (
	"fmt"
	"testing"
)

func TestIndexThatHasOutgrownTheLimit(t *testing.T) {
	for index, want := range map[int]int{16 << 20: 0, 17 << 20: 1} {
		m := healthy(t, 1).Members[0]
		m.measure(t, fmt.Sprint("keelson_memory_index_bytes ", index), "keelson_memory_limit_bytes 67108864")
		if found := checkMemory(&Facts{Members: []*Member{m}}); len(found) != want {
			t.Errorf("an index of %d MiB: %v", index>>20, found)
		}
	}
}
