package cmdline

import (
	"reflect"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"go.yaml.in/yaml/v3"
)

func TestYAMLKeepsValues(t *testing.T) {
	type facts struct {
		ID    uint64   `json:"id"`
		Texts []string `json:"texts"`
	}
	want := facts{1<<64 - 1, []string{"", "no", "007", "null", "a: b", "x\ny\n", " x\ny", "\n\tx", "x\n\ty", "a\r\nb", "\x1b[2J\x7f", "a\u202eb", "\u0085", "<<"}}
	var text strings.Builder
	c := new(cobra.Command)
	c.SetOut(&text)
	out, err := PrinterFor(c, "yaml")
	if err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if err := out.JSON(want); err != nil {
			t.Fatal(err)
		}
	}
	d := yaml.NewDecoder(strings.NewReader(text.String()))
	for range 2 {
		var got facts
		if err := d.Decode(&got); err != nil || !reflect.DeepEqual(got, want) {
			t.Fatalf("%#v, %v\n%s", got, err, text.String())
		}
	}
}
