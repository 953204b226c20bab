package clustercmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/term"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/keelson-db/keelson/internal/base/ctxtime"
	"github.com/keelson-db/keelson/internal/cli/cmdline"
	"github.com/keelson-db/keelson/internal/cli/terminal"
	"github.com/keelson-db/keelson/internal/pb/keelsonpb"
	"github.com/keelson-db/keelson/internal/service/meter"
)

const (
	// defaultTopInterval is the time between two updates of the table.
	defaultTopInterval = 2 * time.Second
	// defaultTopRows is the number of rows in each list where the terminal does not limit it (count).
	defaultTopRows = 10
	// topOtherLines is how many lines of the screen are no rows of a list (count).
	topOtherLines = 12
)

// topOptions are the flags of "keelson top".
type topOptions struct {
	once     bool
	interval time.Duration
	depth    uint32
	order    string
}

func topCommand() *cobra.Command {
	var o topOptions
	c := &cobra.Command{
		Use:   "top",
		Short: "Show which keys, clients and watchers cause the load",
		Long: "Show which prefixes of keys, which clients and which watchers cause the load of the cluster, as averages\n" +
			"over about ten seconds. The table is updated until an interrupt. While authentication is enabled, only\n" +
			"root may use it.",
		Example: "  keelson top\n" +
			"  keelson top --once --depth 3 --sort writes",
		Args: cmdline.ArgumentCount(0, 0),
	}
	f := c.Flags()
	f.BoolVar(&o.once, "once", false, "print the table once and exit")
	cmdline.DurationVar(f, &o.interval, "interval", defaultTopInterval, "time between two updates")
	f.Uint32Var(&o.depth, "depth", 2, fmt.Sprintf("number of slashes in a prefix, 1 to %d", meter.MaxDepth))
	f.StringVar(&o.order, "sort", "calls", "order of the rows: calls, reads, writes, bytes or events")
	cmdline.CompleteFlag(c, "sort", "calls", "reads", "writes", "bytes", "events")
	return cmdline.DiagnosticCommand(c, func(ctx context.Context, x *cmdline.Connection, _ []string) error {
		if o.interval <= 0 || o.depth < 1 || o.depth > meter.MaxDepth || loadOrder(o.order) == nil {
			return cmdline.UsageErrorf("wrong value of a flag: --interval must be positive, --depth from 1 to %d, "+
				"and --sort calls, reads, writes, bytes or events", meter.MaxDepth)
		}
		return top(ctx, x, o, terminal.Raw(c.OutOrStdout()))
	})
}

// top prints the load once, or again and again until the context is done.
func top(ctx context.Context, x *cmdline.Connection, o topOptions, out io.Writer) error {
	if _, err := useAllMembers(ctx, x); err != nil {
		return err
	}
	members := make([]topMember, len(x.Endpoints))
	for i, endpoint := range x.Endpoints {
		members[i].endpoint = endpoint
		conn, err := x.Client.Dial(endpoint)
		if err != nil {
			return fmt.Errorf("connect to %s: %w", endpoint, err)
		}
		defer conn.Close() //nolint:gocritic // the few connections last until the command ends
		members[i].conn = conn
	}
	for range ctxtime.Rounds(ctx, o.interval) {
		rows, screen := defaultTopRows, ""
		if file, ok := out.(*os.File); ok && !o.once && term.IsTerminal(int(file.Fd())) {
			screen = "\x1b[H\x1b[J" // the cursor to the top, and everything below it away
			if _, height, err := term.GetSize(int(file.Fd())); err == nil {
				rows = max(1, (height-topOtherLines)/3)
			}
		}
		t, err := gatherTop(ctx, x, members, o.depth)
		if ctx.Err() != nil {
			return nil //nolint:nilerr // an interrupt ends the command as intended
		}
		if err != nil {
			return err
		}
		t.sort(loadOrder(o.order))
		if err := printTop(x.Out, t, screen, rows); err != nil || o.once {
			return err
		}
	}
	return nil
}

// topMember is a member that is asked for its load.
type topMember struct {
	endpoint string
	conn     *grpc.ClientConn
}

// topTable is the load of all members. A prefix has one row, with the sum of all members.
type topTable struct {
	Prefixes []*keelsonpb.PrefixLoad `json:"prefixes"`
	Clients  []topClient             `json:"clients"`
	Watchers []topWatcher            `json:"watchers"`
	HeldBack []topHeldBack           `json:"held_back,omitempty"`
	// Errors says why members are missing.
	Errors []string `json:"errors,omitempty"`
}

// topClient is a client of one member.
type topClient struct {
	Member string `json:"member"`
	*keelsonpb.ClientLoad
}

// topWatcher is a watcher of one member.
type topWatcher struct {
	Member string `json:"member"`
	*keelsonpb.WatcherLoad
}

// gatherTop asks all members at the same time. It returns an error only if none has answered.
func gatherTop(ctx context.Context, x *cmdline.Connection, members []topMember, depth uint32) (*topTable, error) {
	ctx, cancel := context.WithTimeout(ctx, x.Timeout)
	defer cancel()
	answers, errs := make([]*keelsonpb.TopResponse, len(members)), make([]error, len(members))
	var group sync.WaitGroup
	for i, m := range members {
		group.Go(func() {
			request := &keelsonpb.TopRequest{Depth: depth, Limit: meter.MaxRows}
			answers[i], errs[i] = keelsonpb.NewUsageClient(m.conn).Top(ctx, request)
		})
	}
	group.Wait()
	t, prefixes := &topTable{Clients: []topClient{}, Watchers: []topWatcher{}}, map[string]*keelsonpb.PrefixLoad{}
	for i, r := range answers {
		if errs[i] != nil {
			errs[i] = explainTopError(errs[i])
			t.Errors = append(t.Errors, fmt.Sprintf("%s: %v", members[i].endpoint, errs[i]))
			continue
		}
		for _, p := range r.Prefixes {
			sum := prefixes[p.Prefix]
			if sum == nil {
				sum = &keelsonpb.PrefixLoad{Prefix: p.Prefix, Load: new(keelsonpb.Load)}
				prefixes[p.Prefix], t.Prefixes = sum, append(t.Prefixes, sum)
			}
			addLoad(sum.Load, p.Load)
			sum.Watchers += p.Watchers
			sum.HistoryBytes = max(sum.HistoryBytes, p.HistoryBytes) // all members have the same
		}
		for _, c := range r.Clients {
			t.Clients = append(t.Clients, topClient{r.Member, c})
		}
		for _, h := range r.HeldBack {
			t.HeldBack = append(t.HeldBack, topHeldBack{r.Member, h})
		}
		for _, w := range r.Watchers {
			t.Watchers = append(t.Watchers, topWatcher{r.Member, w})
		}
	}
	if len(t.Errors) == len(members) {
		return nil, errors.Join(slices.CompactFunc(errs, func(a, b error) bool { return a.Error() == b.Error() })...)
	}
	return t, nil
}

func explainTopError(err error) error {
	switch status.Code(err) {
	case codes.Unimplemented:
		return errors.New("this member runs a release without this service, or an etcd")
	case codes.Unavailable:
		return errors.New("this member does not respond; \"keelson doctor\" says why")
	}
	return rpctypes.Error(err)
}

func addLoad(to, more *keelsonpb.Load) {
	to.Calls += more.Calls
	to.Reads += more.Reads
	to.Writes += more.Writes
	to.ReadBytes += more.ReadBytes
	to.WrittenBytes += more.WrittenBytes
	to.Events += more.Events
}

// loadOrder returns the figure by which rows are sorted, or nil for an unknown name.
func loadOrder(name string) func(*keelsonpb.Load) float64 {
	return map[string]func(*keelsonpb.Load) float64{
		"calls":  func(l *keelsonpb.Load) float64 { return l.GetCalls() + l.GetReads() + l.GetWrites() },
		"reads":  (*keelsonpb.Load).GetReads,
		"writes": (*keelsonpb.Load).GetWrites,
		"bytes":  func(l *keelsonpb.Load) float64 { return l.GetReadBytes() + l.GetWrittenBytes() },
		"events": (*keelsonpb.Load).GetEvents,
	}[name]
}

func (t *topTable) sort(by func(*keelsonpb.Load) float64) {
	slices.SortStableFunc(t.Prefixes, func(a, b *keelsonpb.PrefixLoad) int { return cmp.Compare(by(b.Load), by(a.Load)) })
	slices.SortStableFunc(t.Clients, func(a, b topClient) int { return cmp.Compare(by(b.Load), by(a.Load)) })
	slices.SortStableFunc(t.HeldBack, func(a, b topHeldBack) int { return cmp.Compare(b.Requests, a.Requests) })
	slices.SortStableFunc(t.Watchers, func(a, b topWatcher) int { return cmp.Compare(b.Events+float64(b.Lag), a.Events+float64(a.Lag)) })
}

// printTop prints at most the given number of rows of each list. screen holds the control sequences that prepare the
// terminal, and is empty if the output does not refresh in place.
func printTop(p *cmdline.Printer, t *topTable, screen string, rows int) error {
	if p.IsJSON() {
		return p.JSON(t)
	}
	var b strings.Builder
	if err := p.Control(screen); err != nil {
		return err
	}
	if held := min(rows, len(t.HeldBack)); held > 0 {
		printHeldBack(&b, t.HeldBack[:held])
		if screen != "" {
			// The three other lists share the cost of these rows, their heading and the advice.
			rows = max(1, rows-(held+5)/3)
		}
	}
	w := tabwriter.NewWriter(&b, 0, 0, 2, ' ', tabwriter.AlignRight|tabwriter.DiscardEmptyColumns)
	const columns = "READS/s\tWRITES/s\tREAD/s\tWRITTEN/s\tEVENTS/s\tWATCHERS\t"
	line := func(l *keelsonpb.Load, watchers uint32) string {
		return fmt.Sprintf("%s\t%s\t%s\t%s\t%s\t%d\t", rate(l.Reads), rate(l.Writes),
			cmdline.HumanBytes(int64(l.ReadBytes)), cmdline.HumanBytes(int64(l.WrittenBytes)),
			rate(l.Events), watchers)
	}
	fmt.Fprintf(w, "%sHISTORY\t  KEYS BELOW\n", columns)
	for _, one := range t.Prefixes[:min(rows, len(t.Prefixes))] {
		fmt.Fprintf(w, "%s%s\t  %s\n", line(one.Load, one.Watchers), cmdline.HumanBytes(int64(one.HistoryBytes)),
			cmp.Or(cmdline.Printable([]byte(one.Prefix)), "(no prefix)"))
	}
	_ = w.Flush() // a strings.Builder takes everything
	fmt.Fprintf(w, "\n%s  CLIENT\n", columns)
	for _, one := range t.Clients[:min(rows, len(t.Clients))] {
		fmt.Fprintf(w, "%s  %s (member %s)\n",
			line(one.Load, one.ClientLoad.Watchers), clientName(one.Address, one.User), cmdline.Cell(one.Member))
	}
	_ = w.Flush()
	if len(t.Watchers) > 0 {
		fmt.Fprintf(w, "\nEVENTS/s\tBEHIND\t  WATCHER\n")
	}
	for _, one := range t.Watchers[:min(rows, len(t.Watchers))] {
		fmt.Fprintf(w, "%s\t%d\t  %s, %s (member %s)\n", rate(one.Events), one.Lag, watchedRange(one.Key, one.RangeEnd),
			clientName(one.Address, one.User), cmdline.Cell(one.Member))
	}
	_ = w.Flush()
	for _, missing := range t.Errors {
		fmt.Fprintf(&b, "\n%s\n", missing)
	}
	return p.Text(b.String())
}

// rate returns a number of events per second with as many digits as matter.
func rate(perSecond float64) string {
	if perSecond < 10 && perSecond >= 0.05 {
		return fmt.Sprintf("%.1f", perSecond)
	}
	return fmt.Sprintf("%.0f", perSecond)
}

func clientName(address, user string) string {
	address = cmp.Or(cmdline.Printable([]byte(address)), "unknown address")
	if user == "" {
		return address
	}
	return cmdline.Printable([]byte(user)) + " at " + address
}

// watchedRange returns the watched keys as an operator would write them.
func watchedRange(key, end string) string {
	switch {
	case end == "":
		return cmdline.Printable([]byte(key))
	case key == "\x00" && end == key:
		return "all keys"
	case end == "\x00":
		return "from " + cmdline.Printable([]byte(key)) + " on"
	case end == strings.ToValidUTF8(clientv3.GetPrefixRangeEnd(key), "\uFFFD"): // as the server sends it
		return cmdline.Printable([]byte(key)) + "*"
	}
	return cmdline.Printable([]byte(key)) + " to " + cmdline.Printable([]byte(end))
}
