package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sort"
	"strconv"
	"strings"
	"time"

	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/storage/blob"
)

// layout is the first element of all names. Another layout of objects will get another one.
const layout = "v1/"

// History identifies what a backup contains. A cluster that is founded again with the same settings, for example with restored
// data, has the same ID as before, but another history.
type History struct {
	Cluster uint64
	Founded int64 // see state.Machine.Founded; 0 if the entries had no times yet
}

// String returns the ID of the cluster and, behind a hyphen, the time of its foundation, both in hexadecimal digits.
func (h History) String() string {
	if h.Founded == 0 {
		return strconv.FormatUint(h.Cluster, 16)
	}
	return fmt.Sprintf("%x-%x", h.Cluster, h.Founded)
}

func parseHistory(name string) (h History, ok bool) {
	cluster, founded, _ := strings.Cut(name, "-")
	h.Cluster, _ = strconv.ParseUint(cluster, 16, 64)
	h.Founded, _ = strconv.ParseInt(founded, 16, 64)
	return h, h.String() == name
}

// prefix is the prefix of all objects of a history.
func (h History) prefix() string { return layout + h.String() + "/" }

// ErrNoBackup means that a store has no backup from which anything can be restored.
var ErrNoBackup = errors.New("there is no backup")

// Catalog lists the backup of one history.
type Catalog struct {
	History
	// MissingKey is set by Readable if objects were left out.
	MissingKey error

	bases    []base    // by position
	segments []segment // by first entry
	proofs   []proof   // by revision
	// heartbeats say until when the cluster was idle, by position.
	heartbeats []heartbeat
	// unusable are the objects that a restore cannot read. They are not among bases and segments.
	unusable []extent
	// damaged are the names of the objects that are marked as damaged.
	damaged []string
	// origin is the history of the cluster's state if this backup is a later life of it; zero otherwise.
	origin History
}

// ReadCatalogs lists all backups in a store, the oldest first.
func ReadCatalogs(ctx context.Context, store blob.Store) ([]*Catalog, error) {
	objects, err := store.List(ctx, layout, "")
	if err != nil {
		return nil, fmt.Errorf("read the backup in %s: %w", store, err)
	}
	var all []*Catalog
	for _, o := range objects {
		name, rest, _ := strings.Cut(strings.TrimPrefix(o.Name, layout), "/")
		history, ok := parseHistory(name)
		if !ok {
			continue
		}
		if len(all) == 0 || all[len(all)-1].History != history {
			all = append(all, &Catalog{History: history})
		}
		all[len(all)-1].add(rest, o.Size)
	}
	for i, c := range all {
		all[i] = c.without(c.damaged...)
	}
	slices.SortStableFunc(all, func(x, y *Catalog) int { return cmp.Compare(x.Founded, y.Founded) })
	return all, nil
}

// readCatalog lists the backup of one history, which may be empty.
func readCatalog(ctx context.Context, store blob.Store, h History) (*Catalog, error) {
	prefix := h.prefix()
	objects, err := store.List(ctx, prefix, "")
	if err != nil {
		return nil, fmt.Errorf("read the backup in %s: %w", store, err)
	}
	c := &Catalog{History: h}
	for _, o := range objects {
		c.add(strings.TrimPrefix(o.Name, prefix), o.Size)
	}
	return c.without(c.damaged...), nil
}

// withNewLog returns the catalog with the objects that follow the last known one of the log, and with the present markers. It
// returns nil if that one is not in the store, or if there is none: then all objects have to be listed.
func (c *Catalog) withNewLog(ctx context.Context, store blob.Store) (*Catalog, error) {
	if len(c.segments) == 0 {
		return nil, nil
	}
	last := c.prefix() + c.segments[len(c.segments)-1].name()
	objects, err := store.List(ctx, c.prefix(), last[:len(last)-1])
	if err != nil {
		return nil, fmt.Errorf("read the backup in %s: %w", store, err)
	}
	if len(objects) == 0 || objects[0].Name != last {
		return nil, nil
	}
	next := &Catalog{History: c.History, bases: c.bases, segments: slices.Clip(c.segments), unusable: c.unusable}
	for _, o := range objects[1:] {
		next.add(strings.TrimPrefix(o.Name, c.prefix()), o.Size)
	}
	if !slices.Equal(next.damaged, c.damaged) {
		return nil, nil
	}
	return next.without(next.damaged...), nil
}

// add adds an object, unless this release does not know its kind. The objects come in the order of their names.
func (c *Catalog) add(name string, size int64) {
	if b, ok := parseBase(name, size); ok {
		c.bases = append(c.bases, b)
	} else if s, ok := parseSegment(name, size); ok {
		c.segments = append(c.segments, s)
	} else if p, ok := parseProof(name); ok {
		c.proofs = append(c.proofs, p)
	} else if h, ok := parseHeartbeat(name); ok {
		c.heartbeats = append(c.heartbeats, h)
	} else if object, ok := strings.CutPrefix(name, damagedPrefix); ok {
		c.damaged = append(c.damaged, object)
	} else if origin, ok := strings.CutPrefix(name, originPrefix); ok {
		c.origin, _ = parseHistory(origin)
	}
}

// extent is the end of a base or of an object of the log.
type extent struct {
	name string
	pos  state.Position
	time time.Time
}

func (b base) extent() extent    { return extent{b.name(), b.pos, b.time} }
func (s segment) extent() extent { return extent{s.name(), s.last, s.time} }

// without returns a catalog in which the objects with these names are unusable.
func (c *Catalog) without(names ...string) *Catalog {
	if len(names) == 0 {
		return c
	}
	names = slices.Sorted(slices.Values(names))
	rest := *c
	rest.unusable = slices.Clip(c.unusable)
	drop := func(e extent) bool {
		_, found := slices.BinarySearch(names, e.name)
		if found && !rest.isUnusable(e.name) {
			rest.unusable = append(rest.unusable, e)
		}
		return found
	}
	rest.bases = slices.DeleteFunc(slices.Clone(c.bases), func(b base) bool { return drop(b.extent()) })
	rest.segments = slices.DeleteFunc(slices.Clone(c.segments), func(s segment) bool { return drop(s.extent()) })
	return &rest
}

func (c *Catalog) isUnusable(name string) bool {
	return slices.ContainsFunc(c.unusable, func(e extent) bool { return e.name == name })
}

// Proven returns when the backup was last restored and found equal to the cluster; the zero time if it never was.
// A proof from the future does not count, or no other would be due until then.
func (c *Catalog) Proven() (at time.Time) {
	for _, p := range c.proofs {
		if !inFuture(p.time, time.Now()) {
			at = latest(at, p.time)
		}
	}
	return at
}

// tip returns the object with the newest entry, which is the one with the highest term, even if it is unusable; the zero value
// if the backup is empty.
func (c *Catalog) tip() (e extent) {
	if b, ok := newestBase(c.bases); ok {
		e = b.extent()
	}
	var last segment
	for _, s := range c.segments {
		if later(last.last, s.last) == s.last {
			last = s
		}
	}
	if last.first > 0 && later(e.pos, last.last) == last.last {
		e = last.extent()
	}
	for _, u := range c.unusable {
		if later(e.pos, u.pos) != e.pos {
			e = u
		}
	}
	for _, h := range c.heartbeats {
		if later(h.pos, e.pos) != e.pos {
			e = extent{h.name(), h.pos, h.time}
		}
	}
	return e
}

// newest returns the newest position of which the backup knows, whether or not it can be restored.
func (c *Catalog) newest() state.Position { return c.tip().pos }

// newestBase returns the base with the newest position. Of two bases of one state, it returns the one that was stored last.
func newestBase(bases []base) (b base, ok bool) {
	for _, next := range bases {
		if later(b.pos, next.pos) == next.pos {
			b, ok = next, true
		}
	}
	return b, ok
}

// Reaches reports whether the backup has the entry of the log with an index.
func (c *Catalog) Reaches(index uint64) bool {
	return c.restorable().Index >= index
}

// restorable returns the position up to which the log continues the last base.
func (c *Catalog) restorable() state.Position { return c.end().pos }

// end returns the last object that a restore of the newest state reads; the zero value if there is no base.
func (c *Catalog) end() extent {
	b, ok := newestBase(c.bases)
	if !ok {
		return extent{}
	}
	if chain := c.chain(b.pos); len(chain) > 0 {
		return chain[len(chain)-1].extent()
	}
	return b.extent()
}

func comparePositions(a, b state.Position) int {
	return cmp.Or(cmp.Compare(a.Term, b.Term), cmp.Compare(a.Index, b.Index))
}

func later(a, b state.Position) state.Position {
	if comparePositions(a, b) < 0 {
		return b
	}
	return a
}

// chain returns the segments with the entries that follow a position, in their order, up to the first gap.
func (c *Catalog) chain(from state.Position) (list []segment) {
	for at := from; ; at = list[len(list)-1].last {
		// The next one is usually the last that begins early enough. Others overlap it if two members have written, or if a
		// merge was interrupted.
		i := sort.Search(len(c.segments), func(i int) bool { return c.segments[i].first > at.Index+1 }) - 1
		for i >= 0 && !c.segments[i].continues(at) {
			i--
		}
		if i < 0 {
			return list
		}
		list = append(list, c.segments[i])
	}
}

// continues reports whether a segment has the entry after a position and belongs to the same history. If the segment begins
// before, reading it shows whether the entry at the position has the right term.
func (s *segment) continues(at state.Position) bool {
	if s.first > at.Index+1 || s.last.Index <= at.Index || s.last.Term < at.Term {
		return false
	}
	return s.first <= at.Index || s.prevTerm == at.Term
}

// Span is a period to every moment of which a cluster can be restored.
type Span struct {
	From, To time.Time
	Bytes    int64 // size of the objects that are needed for it
}

// Spans returns the periods that can be restored, oldest first. There is more than one if the backup was interrupted.
func (c *Catalog) Spans() (list []Span) {
	var reached state.Position // by the last span
	for _, b := range c.bases {
		span, end := Span{From: b.time, To: b.time, Bytes: b.size}, b.pos
		for _, s := range c.chain(b.pos) {
			span.To, end = s.time, s.last // not the latest time, which may come from a wrong clock
			span.Bytes += s.size
		}
		span.To = c.idleUntil(end, span.To)
		if n := len(list); n > 0 && b.pos.Index <= reached.Index && b.pos.Term <= reached.Term {
			if later(end, reached) == end {
				list[n-1].To = span.To
			}
			list[n-1].Bytes += b.size
			reached = later(reached, end)
			continue
		}
		list, reached = append(list, span), end
	}
	for i, span := range list {
		list[i].To = latest(span.From, span.To)
	}
	return list
}

// Until returns the last moment that can be restored; the zero time if there is none.
func (c *Catalog) Until() time.Time {
	end := c.end()
	return c.idleUntil(end.pos, end.time)
}

func latest(a, b time.Time) time.Time {
	if a.Before(b) {
		return b
	}
	return a
}

// plan returns the base to begin with for a target, and the segments that lead from there to it. If a part of them is missing, it
// returns a Gap.
func (c *Catalog) plan(t Target) (base, []segment, error) {
	usable := slices.DeleteFunc(slices.Clone(c.bases), func(b base) bool {
		return !t.includes(b.extent()) || t.Revision > 0 && b.revision > t.Revision
	})
	if len(usable) == 0 {
		if len(c.bases) == 0 {
			if _, gap := c.gaps(); gap != nil {
				return base{}, nil, fmt.Errorf("%w: %w", ErrNoBackup, gap)
			}
			return base{}, nil, ErrNoBackup
		}
		oldest := c.bases[0]
		return base{}, nil, fmt.Errorf("%w of %v: the oldest one is of %s, revision %d", ErrNoBackup, t, oldest.time.Local().Format(time.DateTime), oldest.revision)
	}
	from, _ := newestBase(usable)
	segments, err := c.follow(from.pos, from.time, t)
	return from, segments, err
}
