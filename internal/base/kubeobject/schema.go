package kubeobject

import (
	_ "embed"
	"regexp"
	"strconv"
	"strings"
	"sync"

	"google.golang.org/protobuf/encoding/protowire"
)

// schemaFile is written by "make kubeschema". Its header explains its two tables, which are between backquotes.
//
//go:embed schema.txt
var schemaFile string

// field describes a field of a message.
type field struct {
	name, typ  string
	keepsEmpty bool
}

// message has the known fields of a message.
type message map[protowire.Number]field

// tables is the parsed schema. Kinds and messages are referred to as the file spells them.
type tables struct {
	kinds    map[string]string // "apps/v1 Deployment" to the type of its message
	messages map[string]message
}

var schema = sync.OnceValue(func() tables {
	parts := strings.Split(schemaFile, "`")
	t := tables{map[string]string{}, map[string]message{}}
	for _, m := range regexp.MustCompile(`(?m)^(.+) (\d+)$`).FindAllStringSubmatch(parts[1], -1) {
		t.kinds[m[1]] = m[2]
	}
	fields := regexp.MustCompile(`(\d+)([^*:,]*)(\*?):?([^,]*)`)
	for i, line := range strings.Split(parts[3], "\n") {
		known := message{}
		for _, m := range fields.FindAllStringSubmatch(line, -1) {
			number, _ := strconv.ParseInt(m[1], 10, 32) // only digits
			known[protowire.Number(number)] = field{m[2], m[4], m[3] != ""}
		}
		t.messages[strconv.Itoa(i)] = known
	}
	return t
})
