package clientcmd

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/keelson-db/keelson/internal/cli/cmdline"
)

func TestYAMLShowsKeysAsText(t *testing.T) {
	const kv = `{"key":"aw==","mod_revision":3,"value":"dg=="}`
	const shown = "key: k create_revision: 0 mod_revision: 3 version: 0 value: v"
	for _, c := range []struct{ command, json, want string }{
		{"get", `{"header":{"revision":3}}`, "revision: 3 count: 0 kvs: []"},
		{"watch", `{"Events":[{"kv":` + kv + `},{"type":1,"kv":` + kv + `}],"Canceled":false}`,
			"Events: - type: PUT kv: " + shown + " - type: DELETE kv: " + shown + " Canceled: false"},
		{"put", `{"header":{"member_id":18446744073709551615},"prev_kv":` + kv + `}`, "header: member_id: 18446744073709551615 prev_kv: " + shown},
		{"del", `{"deleted":1,"prev_kvs":[` + kv + `]}`, "deleted: 1 prev_kvs: - " + shown},
		{"txn", `{"responses":[{"Response":{"response_range":{"kvs":[` + kv + `]}}},{}]}`, "responses: - Response: response_range: kvs: - " + shown + " - {}"},
		{"lease timetolive", `{"ttl":5,"keys":["aw==","/w=="]}`, "ttl: 5 keys: - k - base64: /w=="},
		{"role get", `{"perm":[{"key":"aw==","range_end":"bA=="}]}`, "perm: - key: k range_end: l"},
		{"lock", `{"key":"aw=="}`, `{"key":"aw=="}`},
	} {
		var text strings.Builder
		command := new(cobra.Command)
		command.SetOut(&text)
		out, err := cmdline.PrinterFor(command, "yaml")
		if err == nil {
			err = convertLines(out, strings.NewReader(c.json+"\n"), c.command)
		}
		if got := strings.Join(strings.Fields(text.String()), " "); err != nil || got != c.want {
			t.Errorf("%s: %v\n%s", c.command, err, &text)
		}
	}
}
