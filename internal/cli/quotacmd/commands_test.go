package quotacmd

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/keelson-db/keelson/internal/cli/cmdline"
	"github.com/keelson-db/keelson/internal/pb/keelsonpb"
	"github.com/keelson-db/keelson/internal/testing/clitest"
	"github.com/keelson-db/keelson/internal/testing/nodetest"
)

func commands() []*cobra.Command { return []*cobra.Command{Command()} }

func TestCommands(t *testing.T) {
	addr, client := nodetest.Start(t)
	nodetest.Commit(t, client, clientv3.OpPut("/a/1", "123456"), clientv3.OpPut("/a/2", "123456"))
	clitest.Scenario{
		{Line: "quota list", Says: "There are no quotas.\n"},
		{Line: "quota set /a/ --bytes 1KiB --keys 2", Says: "/a/ 20 B 1.0 KiB 2 of 2 100% enforced full"},
		{Line: "quota set /a/ --keys none --report-only", Says: "/a/ 1.0 KiB 2 steady only reported"},
		{Line: "quota set --for-user ci --writes 100", Says: "user ci 100 enforced"},
		{Line: "quota remove --for-user ci", Says: "The quota of user \"ci\" is removed.\n"},
		{Line: "quota remove --for-user ci", Code: cmdline.ExitError, Says: "no such quota"},
		{Line: "quota set /a/", Code: cmdline.ExitArguments, Says: "no limit is given"},
		{Line: "quota set /a/ --keys 0", Code: cmdline.ExitArguments, Says: "write none to lift it"},
		{Line: "quota set /a/ --keys 1k", Code: cmdline.ExitArguments, Says: "write a whole number"},
		{Line: "quota set /a/ --for-user ci --reads 1", Code: cmdline.ExitArguments, Says: "either a prefix or a user"},
		{Line: "quota set --for-user ci --keys 1", Code: cmdline.ExitArguments, Says: "keys have no owner"},
	}.Check(t, commands, addr)

	_, out, _ := clitest.Run(t, commands, "quota list -o json --endpoints "+addr)
	const want = `{"quotas":[{"prefix":"/a/","max_bytes":1024,"report_only":true,"bytes":20,"keys":2,"counting":false,"bytes_per_hour":0,"keys_per_hour":0}]}`
	if got := strings.Join(strings.Fields(out), ""); got != want {
		t.Errorf("the list is\n%s\nwant\n%s", got, want)
	}
}

func TestCondition(t *testing.T) {
	for want, q := range map[string]*keelsonpb.Quota{
		"enforced":                       {MaxKeys: 100, Keys: 50, KeysPerHour: 1},
		"enforced, full":                 {MaxKeys: 100, Keys: 101, Counting: true},
		"enforced, still counting":       {MaxKeys: 100, Keys: 50, Counting: true},
		"enforced, full in about 30 min": {MaxKeys: 100, Keys: 50, KeysPerHour: 10, MaxBytes: 10, Bytes: 5, BytesPerHour: 10},
		"enforced, full in about 5 h":    {MaxKeys: 100, Keys: 50, KeysPerHour: 10},
		"only reported":                  {MaxKeys: 100, Keys: 99, KeysPerHour: -10, ReportOnly: true},
	} {
		if got := condition(q); got != want {
			t.Errorf("%v: %q, want %q", q, got, want)
		}
	}
}

func TestPrefixStaysText(t *testing.T) {
	q := &keelsonpb.Quota{Prefix: []byte("\x1b[2J\xff\n")}
	if text := table([]*keelsonpb.Quota{q}); strings.Contains(text, "\x1b") || strings.Count(text, "\n") != 2 {
		t.Errorf("the table is %q", text)
	}
	if j := toJSON(q); j.Prefix != "" || string(j.PrefixBase64) != string(q.Prefix) {
		t.Errorf("the JSON is %+v", j)
	}
}
