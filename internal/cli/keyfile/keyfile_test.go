package keyfile

import (
	"maps"
	"testing"
)

func TestValuesSurviveAndCutFilesCannotPrune(t *testing.T) {
	f := &File{Prefix: new(""), Keys: map[string]string{}}
	for _, s := range []string{"007", "yes", "null", "~", "<<", "1e3", "a\n", "a\n\n", "\n", " a\nb", "a\n\tb \nc", "a\r\n", "\xff\x00", "\x1b[2J", "\u202e", "😀", "# x", `"\`} {
		f.Keys[s], f.Keys["empty"+s] = s, ""
	}
	for _, write := range []func() ([]byte, error){f.YAML, f.JSON} {
		data, err := write()
		if err != nil {
			t.Fatal(err)
		}
		if got, err := Parse(data); err != nil || !maps.Equal(got.Keys, f.Keys) {
			t.Fatalf("%v, %v from\n%s", got, err, data)
		}
		for n := range len(data) - 1 {
			if got, err := Parse(data[:n]); err == nil && got.Prefix != nil {
				t.Fatalf("accepted:\n%s", data[:n])
			}
		}
	}
}

func TestFilesOfPeopleAndOtherTools(t *testing.T) {
	for _, file := range []string{
		"\ufeff# note\r\nkeys:\r\n  a: 007 # bond\r\n",
		`{"keys": {"\u0061": "007"}}`,
		`{"complete": true, "keys": {"a": "007"}, "prefix": ""}`,
		`[{"key":"a","flags":0,"value":"MDA3"}]`,
		"// \"note\n[ /* one\n key */ {\"key\": \"a\", \"value\": \"MDA3\"}, # last\n]",
		"{\"revision\": \"7\", // note\n\"keys\": {\"a\": \"007\",},}",
		`{"header":{"revision":2},"kvs":[{"key":"YQ==","version":1,"value":"MDA3"}],"count":1}`,
	} {
		if f, err := Parse([]byte(file)); err != nil || !maps.Equal(f.Keys, map[string]string{"a": "007"}) {
			t.Errorf("%s: %v, %v", file, f, err)
		}
	}
	for _, file := range []string{"", "null", `[{"key":"a","val":"MDA3"}]`, `[{"key":"a","value":"plain text"}]`, "a: 1", "keys: {a: 1, a: 2}", "keys: {a: [1]}", "keys: {}\n---\nkeys: {}", "prefix: b\nkeys: {a: 1}\ncomplete: true"} {
		if _, err := Parse([]byte(file)); err == nil {
			t.Errorf("accepted: %s", file)
		}
	}
}

func TestValuesThatLookLikeCommentsStay(t *testing.T) {
	f, err := Parse([]byte(`{"keys": {"a": "http://b/*c*/#d\",]"}} // note`))
	if err != nil || f.Keys["a"] != `http://b/*c*/#d",]` {
		t.Errorf("%v, %v", f, err)
	}
}
