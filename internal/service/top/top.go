// Package top answers which keys, clients and watchers cause the load of a member, from the sample of calls in package
// usage and the watchers in package watch.
//
// Goroutines: none. Limits: maxCollectedRows and meter.MaxRows.
package top

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/keelson-db/keelson/internal/pb/keelsonpb"
	"github.com/keelson-db/keelson/internal/service/meter"
	"github.com/keelson-db/keelson/internal/service/throttle"
	"github.com/keelson-db/keelson/internal/service/watch"
	"github.com/keelson-db/keelson/internal/state/membership"
	"github.com/keelson-db/keelson/internal/state/mvcc"
)

const (
	// defaultDepth and defaultRows are used where a TopRequest has 0 (slashes in a prefix; rows of a list).
	defaultDepth, defaultRows = 2, 20
	// maxCollectedRows limits each list while the most expensive rows are selected (count).
	maxCollectedRows = 4 * meter.MaxRows
	// bytesPerCost is how many bytes of history count as much as one operation per second.
	bytesPerCost = 1 << 20
)

// Sources are where the load of a member is known.
type Sources struct {
	Meter    *meter.Meter
	Throttle *throttle.Throttle
	HeldBack *meter.HeldBack
	Hub      *watch.Hub
	Members  *membership.Table
	Store    *mvcc.Store
}

// Top returns what causes the load of this member. The caller must be root while authentication is enabled.
func (s Sources) Top(r *keelsonpb.TopRequest) *keelsonpb.TopResponse {
	rows := min(cmp.Or(int(r.Limit), defaultRows), meter.MaxRows)
	local, _ := s.Members.Get(s.Members.LocalID())
	l := lists{
		depth: min(cmp.Or(int(r.Depth), defaultDepth), meter.MaxDepth), prefixes: map[string]*keelsonpb.PrefixLoad{}, clients: map[meter.Client]*keelsonpb.ClientLoad{},
	}
	for _, row := range s.Meter.Prefixes(l.depth) {
		l.prefixes[row.Key] = &keelsonpb.PrefixLoad{Prefix: row.Key, Load: toLoad(row.Load)}
	}
	for _, row := range s.Meter.Clients() {
		l.clients[row.Key] = &keelsonpb.ClientLoad{Address: row.Key.Address, User: row.Key.User, Load: toLoad(row.Load)}
	}
	for prefix, bytes := range history(s.Store, l.depth) {
		l.prefix(prefix).HistoryBytes = bytes
	}
	for w := range s.Hub.Watchers() {
		l.addWatcher(w)
	}
	return &keelsonpb.TopResponse{
		Member:   local.Name,
		Prefixes: first(rows, slices.Collect(maps.Values(l.prefixes)), func(p *keelsonpb.PrefixLoad) float64 { return cost(p.Load) + p.HistoryBytes/bytesPerCost }),
		Clients:  first(rows, slices.Collect(maps.Values(l.clients)), func(c *keelsonpb.ClientLoad) float64 { return cost(c.Load) }),
		Watchers: first(rows, l.watchers, watcherCost),
		Quotas:   s.Throttle.Quotas(),
		HeldBack: first(rows, s.HeldBack.List(), func(h *keelsonpb.HeldBack) float64 { return float64(h.Requests) }),
	}
}

// lists are the rows of a response while they are collected.
type lists struct {
	depth    int
	prefixes map[string]*keelsonpb.PrefixLoad
	clients  map[meter.Client]*keelsonpb.ClientLoad
	watchers []*keelsonpb.WatcherLoad
}

// prefix returns the row of a prefix. Beyond maxCollectedRows, it is a new one that is in no list.
func (l *lists) prefix(name string) *keelsonpb.PrefixLoad {
	row := l.prefixes[name]
	if row == nil {
		row = &keelsonpb.PrefixLoad{Prefix: name, Load: new(keelsonpb.Load)}
		if len(l.prefixes) < maxCollectedRows {
			l.prefixes[name] = row
		}
	}
	return row
}

// client is prefix for clients.
func (l *lists) client(c meter.Client) *keelsonpb.ClientLoad {
	row := l.clients[c]
	if row == nil {
		row = &keelsonpb.ClientLoad{Address: c.Address, User: c.User, Load: new(keelsonpb.Load)}
		if len(l.clients) < maxCollectedRows {
			l.clients[c] = row
		}
	}
	return row
}

// addWatcher adds a watcher to all lists.
func (l *lists) addWatcher(w watch.WatcherStats) {
	p, c := l.prefix(meter.Prefix([]byte(w.Key), l.depth)), l.client(w.Client)
	p.Watchers++
	c.Watchers++
	p.Load.Events += w.EventsPerSecond
	c.Load.Events += w.EventsPerSecond
	l.watchers = append(l.watchers, &keelsonpb.WatcherLoad{
		Address: w.Client.Address, User: w.Client.User, Key: strings.ToValidUTF8(w.Key, "\uFFFD"), RangeEnd: strings.ToValidUTF8(w.End, "\uFFFD"),
		Events: w.EventsPerSecond, Lag: w.Lag,
	})
	if len(l.watchers) >= 2*maxCollectedRows {
		l.watchers = first(maxCollectedRows, l.watchers, watcherCost)
	}
}

// first returns the most expensive rows, in order.
func first[Row any](n int, rows []Row, cost func(Row) float64) []Row {
	slices.SortFunc(rows, func(a, b Row) int { return cmp.Compare(cost(b), cost(a)) })
	return rows[:min(len(rows), n)]
}

func toLoad(l meter.Load) *keelsonpb.Load {
	return &keelsonpb.Load{Calls: l.Calls, Reads: l.Reads, Writes: l.Writes, ReadBytes: l.ReadBytes, WrittenBytes: l.WrittenBytes}
}

// cost returns a single figure for the order of rows; an event counts as much as a read.
func cost(l *keelsonpb.Load) float64 {
	return l.Events + meter.Load{Calls: l.Calls, Reads: l.Reads, Writes: l.Writes, ReadBytes: l.ReadBytes, WrittenBytes: l.WrittenBytes}.Cost()
}

// watcherCost prefers the watchers with the most events and those that are farthest behind.
func watcherCost(w *keelsonpb.WatcherLoad) float64 { return w.Events + float64(w.Lag) }
