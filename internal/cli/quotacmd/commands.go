// Package quotacmd has "keelson quota", which sets, lists and removes the quotas of prefixes and users.
package quotacmd

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/spf13/cobra"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/keelson-db/keelson/internal/base/units"
	"github.com/keelson-db/keelson/internal/cli/cmdline"
	"github.com/keelson-db/keelson/internal/pb/keelsonpb"
	"github.com/keelson-db/keelson/internal/state/quota"
)

// Command returns "keelson quota".
func Command() *cobra.Command {
	c := &cobra.Command{
		Use:   "quota",
		Short: "Limit what a prefix holds, and the requests of a prefix or user",
		Long: "A full prefix refuses only the writes that would grow it; everybody else goes on. " +
			"While authentication\n" +
			"is enabled, only root may use these commands.",
		Args: cmdline.RejectUnknownCommand,
		RunE: func(c *cobra.Command, _ []string) error { return c.Help() },
	}
	c.AddCommand(setCommand(), listCommand(), removeCommand())
	return c
}

func setCommand() *cobra.Command {
	r := new(keelsonpb.SetQuotaRequest)
	c := &cobra.Command{
		Use:   "set {PREFIX | --for-user NAME}",
		Short: "Create or change a quota",
		Long:  "Create or change a quota. A limit that is not named keeps its value, and the value none lifts it.",
		Example: "  keelson quota set /registry/events/ --bytes 1GiB --keys 1000000\n" +
			"  keelson quota set --for-user ci --writes 100 --report-only",
		Args: cmdline.ArgumentCount(0, 1),
	}
	f := c.Flags()
	f.Var(limitFlag{&r.MaxBytes, "size", units.Size}, "bytes", "most bytes of live keys and values, such as 1GiB")
	f.Var(limitFlag{&r.MaxKeys, "number", parseNumber}, "keys", "most keys")
	f.Var(limitFlag{&r.MaxReads, "number", parseNumber}, "reads", "most reading requests per second on each member")
	f.Var(limitFlag{&r.MaxWrites, "number", parseNumber}, "writes", "most writing requests per second on each member")
	reportOnly := f.Bool("report-only", false,
		"refuse nothing, and only report; --report-only=false enforces the quota")
	return changeCommand(c, r, func() {
		if f.Changed("report-only") {
			r.ReportOnly = reportOnly
		}
	})
}

func removeCommand() *cobra.Command {
	c := &cobra.Command{
		Use:     "remove {PREFIX | --for-user NAME}",
		Short:   "Remove a quota; its keys stay",
		Example: "  keelson quota remove /registry/events/",
		Args:    cmdline.ArgumentCount(0, 1),
	}
	return changeCommand(c, &keelsonpb.SetQuotaRequest{Remove: true}, func() {})
}

// changeCommand turns c into a command that sends r. It first calls complete, which copies remaining flags into r.
func changeCommand(c *cobra.Command, r *keelsonpb.SetQuotaRequest, complete func()) *cobra.Command {
	c.Flags().StringVar(&r.User, "for-user", "", "the user, or the name in a client certificate, whose quota it is")
	return cmdline.ClientCommand(c, func(ctx context.Context, x *cmdline.Connection, args []string) error {
		if len(args) > 0 {
			r.Prefix = []byte(args[0])
		}
		complete()
		if err := quota.Validate(r); err != nil {
			return cmdline.UsageErrorf("%w", err)
		}
		ctx, cancel := context.WithTimeout(ctx, x.Timeout)
		defer cancel()
		out, err := keelsonpb.NewQuotasClient(x.Client.ActiveConnection()).Set(ctx, r)
		switch {
		case status.Code(err) == codes.DeadlineExceeded:
			return fmt.Errorf("the quota may have been changed all the same, "+
				`and a large prefix is counted in the background; see "keelson quota list": %w`, explain(err))
		case err != nil:
			return explain(err)
		case out.Quota == nil:
			return x.Out.Result(fmt.Sprintf("The quota of %v is removed.", quota.SubjectOf(r)),
				map[string]bool{"removed": true})
		case x.Out.IsJSON():
			return x.Out.JSON(toJSON(out.Quota))
		}
		return x.Out.Text(table([]*keelsonpb.Quota{out.Quota}))
	})
}

func listCommand() *cobra.Command {
	c := &cobra.Command{
		Use:     "list",
		Short:   "Show the quotas with their use and trend",
		Example: "  keelson quota list",
		Args:    cmdline.ArgumentCount(0, 0),
	}
	return cmdline.ClientCommand(c, func(ctx context.Context, x *cmdline.Connection, _ []string) error {
		ctx, cancel := context.WithTimeout(ctx, x.Timeout)
		defer cancel()
		out, err := keelsonpb.NewQuotasClient(x.Client.ActiveConnection()).List(ctx, new(keelsonpb.ListQuotasRequest))
		if err != nil {
			return explain(err)
		}
		list := []jsonQuota{}
		for _, q := range out.Quotas {
			list = append(list, toJSON(q))
		}
		if len(list) == 0 || x.Out.IsJSON() {
			return x.Out.Result("There are no quotas.", map[string][]jsonQuota{"quotas": list})
		}
		return x.Out.Text(table(out.Quotas))
	})
}

func explain(err error) error {
	switch status.Code(err) {
	case codes.Unimplemented:
		return errors.New("this server has no quotas: it is an etcd, or an earlier release of Keelson")
	case codes.NotFound, codes.FailedPrecondition:
		return errors.New(rpctypes.ErrorDesc(err))
	}
	return rpctypes.Error(err)
}

// limitFlag is a flag that sets an optional limit.
type limitFlag struct {
	limit **int64
	kind  string
	parse func(string) (int64, error)
}

func (f limitFlag) String() string { return "" }
func (f limitFlag) Type() string   { return f.kind }

func (f limitFlag) Set(text string) error {
	if text == "none" {
		*f.limit = new(int64)
		return nil
	}
	n, err := f.parse(text)
	if err == nil && n <= 0 {
		return errors.New("a limit is at least 1; write none to lift it")
	}
	*f.limit = &n
	return err
}

func parseNumber(text string) (int64, error) {
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		return 0, errors.New("write a whole number such as 1000000, or none")
	}
	return n, nil
}
