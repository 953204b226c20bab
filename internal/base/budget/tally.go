package budget

// Tally counts the many small things that one connection or stream holds, and asks its pool only once for each step. The first
// step needs no share. A nil Tally has room for everything. One goroutine at a time uses it.
type Tally struct {
	pool    *Pool
	client  Client
	step    int64
	bytes   int64
	share   *Share // nil while covered is 0
	covered int64
}

// Tally returns an empty tally. It holds no share once everything is removed again.
func (p *Pool) Tally(c Client, stepBytes int64) *Tally {
	return &Tally{pool: p, client: c, step: stepBytes}
}

// needed returns the size of the share for this many bytes.
func (t *Tally) needed(bytes int64) int64 { return max(bytes-1, 0) / t.step * t.step }

// Add counts bytes if there is room for them now. Its error wraps ErrBusy.
func (t *Tally) Add(bytes int64) (err error) {
	if t == nil {
		return nil
	}
	if total := t.bytes + bytes; total > t.step+t.covered {
		need := t.needed(total)
		switch {
		case need > t.pool.capacity, t.share != nil && !t.share.TryGrow(need):
			err = t.pool.refuse(t.client)
		case t.share == nil:
			t.share, err = t.pool.Take(t.client, need)
		}
		if err != nil {
			return err
		}
		t.covered = need
	}
	t.bytes += bytes
	return nil
}

// Remove stops counting bytes that Add has counted. The share shrinks half a step late, so that it does not change with each call.
func (t *Tally) Remove(bytes int64) {
	if t == nil {
		return
	}
	if t.bytes -= bytes; t.share == nil || t.bytes+t.step/2 > t.covered {
		return
	}
	if t.covered = t.needed(t.bytes + t.step/2); t.covered > 0 {
		t.share.Resize(t.covered)
		return
	}
	t.share.Release()
	t.share = nil
}

// Take returns a share if that takes no waiting. Its error wraps ErrBusy.
func (p *Pool) Take(c Client, bytes int64) (*Share, error) {
	if s := p.TryAcquire(c, bytes); s != nil {
		return s, nil
	}
	return nil, p.refuse(c)
}

// refuse counts work that does not wait as refused, and returns its error.
func (p *Pool) refuse(c Client) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.count(c, Counts{Refused: 1})
	return p.crowdedError()
}
