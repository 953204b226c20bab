package demo

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/keelson-db/keelson/internal/base/ctxtime"
)

const (
	// prefix is the prefix of all keys.
	prefix = "demo/"
	// writeTime is how long the client writes before and after the leader is killed.
	writeTime = time.Second
	// tryTimeout is the time limit of one request, after which it is repeated.
	tryTimeout = 10 * time.Second
	// retryPause is the pause before a failed request is repeated.
	retryPause = 5 * time.Millisecond
	// showTimeout is the time limit of everything up to the last figure. On an idle machine it takes three seconds.
	showTimeout = 3 * time.Minute
)

// errTooSlow ends a demo that takes longer than showTimeout.
var errTooSlow = fmt.Errorf("the members did not get ready within %v: is this machine busy?", showTimeout)

// Options configure Run.
type Options struct {
	// Binary is the executable of the server.
	Binary string
	// Keep lets the members run at the end until the context is done, so that the user can try commands.
	Keep bool
	// Command is what the user types to run the binary.
	Command string
	Out     io.Writer
}

// demo is one run.
type demo struct {
	Options
	*cluster
	started time.Time
	written int // keys that were acknowledged
}

// Run runs the demo. It returns nil if ctx ends it early.
func Run(ctx context.Context, o Options) (err error) {
	c, err := newCluster(o.Binary)
	if err != nil {
		return err
	}
	defer func() {
		if err = errors.Join(err, c.remove()); err == nil {
			fmt.Fprintln(o.Out, "The members are stopped and their data is removed.")
		}
	}()
	d := &demo{Options: o, cluster: c, started: time.Now()}
	err = d.show(ctx)
	if err == nil && o.Keep {
		fmt.Fprintf(o.Out, "\nThe members run until you press Ctrl+C. In another terminal:\n\n  export ETCDCTL_ENDPOINTS=%s\n"+
			"  %s status\n  %[2]s get --prefix %[3]s --limit 3\n\n", strings.Join(c.endpoints(), ","), o.Command, prefix)
		<-ctx.Done()
	}
	if ctx.Err() != nil {
		return nil
	}
	return err
}

// show starts the members, kills and restarts the leader, and prints what happens.
func (d *demo) show(parent context.Context) error {
	watched, fail := context.WithCancelCause(parent)
	defer fail(nil)
	ctx, cancel := context.WithTimeoutCause(watched, showTimeout, errTooSlow)
	defer cancel()
	fmt.Fprintf(d.Out, "Three members start on this machine, with their data in %s.\n\n", d.dir)
	for _, m := range d.members {
		if err := d.start(parent, m, fail); err != nil {
			return err
		}
	}
	for _, step := range []func(context.Context) error{
		d.writeToAll,
		func(ctx context.Context) error { return d.loseLeader(ctx, parent, fail) },
		d.compare,
	} {
		if err := step(ctx); err != nil {
			if cause := context.Cause(ctx); cause != nil {
				return cause
			}
			return err
		}
	}
	return nil
}

// say prints a line with the time since the start.
func (d *demo) say(format string, args ...any) {
	fmt.Fprintf(d.Out, "%5.1f s  %s\n", time.Since(d.started).Seconds(), fmt.Sprintf(format, args...))
}

func (d *demo) writeToAll(ctx context.Context) error {
	for _, m := range d.members {
		if _, err := m.count(ctx); err != nil {
			return err
		}
	}
	leader, err := d.leader(ctx)
	if err != nil {
		return err
	}
	d.say("All members serve, and %s is the leader. A client begins to write.", leader.name)
	slowest, err := d.write(ctx)
	if err != nil {
		return err
	}
	d.say("%d keys are written, one after the other. No write took longer than %v.", d.written, round(slowest))
	return nil
}

// loseLeader kills the leader, writes without it, and starts it again. The new process ends with parent.
func (d *demo) loseLeader(ctx, parent context.Context, fail context.CancelCauseFunc) error {
	lost, err := d.leader(ctx)
	if err != nil {
		return err
	}
	before := d.written
	lost.stop()
	d.say("The leader %s is killed with SIGKILL. The client goes on.", lost.name)
	slowest, err := d.write(ctx)
	if err != nil {
		return err
	}
	next, err := d.leader(ctx)
	if err != nil {
		return err
	}
	missed := d.written - before
	d.say("%s is the leader now, and %d more keys are written. No write took longer than %v.", next.name, missed, round(slowest))

	restarted := time.Now()
	if err := d.start(parent, lost, fail); err != nil {
		return err
	}
	if _, err := lost.count(ctx); err != nil {
		return err
	}
	d.say("%s was started again. After %v it serves, with the %d keys that it had missed.", lost.name, round(time.Since(restarted)), missed)
	return nil
}

// compare checks that every member has every acknowledged key, and that all have the same data.
func (d *demo) compare(ctx context.Context) error {
	var first *clientv3.HashKVResponse
	for _, m := range d.members {
		keys, err := m.count(ctx)
		if err != nil {
			return err
		}
		if keys != d.written {
			return fmt.Errorf("member %s has %d keys, and %d were acknowledged", m.name, keys, d.written)
		}
		hash, err := m.client.HashKV(ctx, m.clientURL, 0)
		if err != nil {
			return fmt.Errorf("hash the data of member %s: %w", m.name, err)
		}
		if first == nil {
			first = hash
		}
		if hash.Hash != first.Hash {
			return fmt.Errorf("members %s and %s have different data", d.members[0].name, m.name)
		}
	}
	d.say("Each member has all %d keys, and the same hash of its data: %08x.", d.written, first.Hash)
	return nil
}

// write writes keys for writeTime, each after the one before, and returns the time of the slowest write with its
// repetitions.
func (d *demo) write(ctx context.Context) (slowest time.Duration, err error) {
	for end := time.Now().Add(writeTime); time.Now().Before(end); {
		began := time.Now()
		err := retry(ctx, func(ctx context.Context) error {
			_, err := d.client.Put(ctx, fmt.Sprintf("%s%06d", prefix, d.written+1), "value")
			return err
		})
		if err != nil {
			return 0, err
		}
		d.written++
		slowest = max(slowest, time.Since(began))
	}
	return slowest, nil
}

// leader returns the member that leads.
func (d *demo) leader(ctx context.Context) (leader *member, err error) {
	err = retry(ctx, func(ctx context.Context) error {
		for _, m := range d.members {
			if !m.runs() {
				continue // its client would wait until the time limit
			}
			if s, err := m.client.Status(ctx, m.clientURL); err == nil && s.Leader == s.Header.MemberId {
				leader = m
				return nil
			}
		}
		return errors.New("no member leads")
	})
	return leader, err
}

// count returns how many keys a member has. The read is linearizable: the member answers when it has caught up.
func (m *member) count(ctx context.Context) (keys int, err error) {
	err = retry(ctx, func(ctx context.Context) error {
		r, err := m.client.Get(ctx, prefix, clientv3.WithPrefix(), clientv3.WithCountOnly())
		if err == nil {
			keys = int(r.Count)
		}
		return err
	})
	return keys, err
}

// retry repeats a request until it succeeds or ctx is done.
func retry(ctx context.Context, request func(context.Context) error) error {
	for {
		try, cancel := context.WithTimeout(ctx, tryTimeout)
		err := request(try)
		cancel()
		if err == nil {
			return nil
		}
		if !ctxtime.Sleep(ctx, retryPause) {
			return err
		}
	}
}

func round(d time.Duration) time.Duration { return d.Round(time.Millisecond) }
