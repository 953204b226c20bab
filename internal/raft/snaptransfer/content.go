package snaptransfer

import (
	"errors"
	"fmt"
	"net/http"

	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/storage"
)

// maxGarbageBytes is by how much the files may exceed twice the size of the rows (bytes). Above it, as after a large
// compaction, the rows are sent.
const maxGarbageBytes = 64 << 20

// rowIterator iterates over what the frames of a snapshot hold: rows of the state, or pieces of its files.
type rowIterator interface {
	Next() bool
	Key() []byte
	Value() []byte
	Close() error
}

// content is the state that a snapshot sends.
type content struct {
	view  *state.View         // closed if there are files
	files *storage.Checkpoint // nil if rows are sent
	live  bool                // the rows of the history are left out
}

// formFor returns the form that a request for a new snapshot asks for, as far as this server has it.
func (s *Server) formFor(q query) form {
	switch {
	case q.live:
		return asLiveRows
	case q.files == storage.FileFormat && s.o.Engine != nil:
		return asFiles
	}
	return asRows
}

// openContent opens the current state in a form. It falls back to rows if the files cannot be sent.
func (s *Server) openContent(f form) (*content, error) {
	_, diverged, err := s.machine.Diverged()
	if err != nil {
		return nil, err
	}
	if diverged {
		return nil, newHTTPError(http.StatusConflict, "this member's data may differ from that of the others")
	}
	view, err := s.machine.View()
	if err != nil {
		return nil, err
	}
	rows := &content{view: view, live: f == asLiveRows}
	if rows.live && view.Bytes > 0 {
		// The estimate assumes that the history compresses as well as the rest.
		view.DiskBytes = int64(float64(view.DiskBytes) * float64(view.LiveBytes) / float64(view.Bytes))
		view.Bytes = view.LiveBytes
	}
	if f != asFiles || s.o.Engine.Stats().LiveBytes > 2*view.Bytes+maxGarbageBytes {
		return rows, nil
	}
	c, err := openFiles(s.o.Engine)
	if err != nil {
		s.o.Log.Warn("cannot send the files of the state: sending its rows, which is slower", "err", err)
		return rows, nil
	}
	if err := rows.close(); err != nil {
		return nil, errors.Join(err, c.close())
	}
	return c, nil
}

func openFiles(e *storage.Engine) (*content, error) {
	files, err := e.Checkpoint()
	if err != nil {
		return nil, err
	}
	view, err := state.ReadDir(smallEngine(files.Options))
	if err != nil {
		return nil, errors.Join(err, files.Close())
	}
	view.Bytes, view.DiskBytes = files.Bytes, files.Bytes
	return &content{view: view, files: files}, nil
}

func smallEngine(o storage.Options) storage.Options {
	o.CacheBytes, o.MemTableBytes = engineCacheBytes, engineMemTableBytes
	return o
}

// rows returns an iterator over the rows after a key. Files are cut into pieces of pieceBytes.
func (c *content) rows(after []byte, pieceBytes int) (rowIterator, error) {
	if c.files != nil {
		return c.files.Pieces(after, pieceBytes), nil
	}
	open := c.view.Rows
	if c.live {
		open = c.view.LiveRows
	}
	rows, err := open(after)
	if err != nil {
		return nil, err
	}
	return rows, nil
}

func (c *content) close() error {
	if c.files != nil {
		return c.files.Close()
	}
	return c.view.Close()
}

// adoptFiles opens the received files and makes them the state of this member. It checks the checksums
// that the source's engine has written: damage on the source's disk must not spread.
func (t *transfer) adoptFiles() (p state.Position, err error) {
	if err := t.files.Finish(); err != nil {
		return p, err
	}
	if err := t.openEngine(); err != nil {
		return p, err
	}
	if err := t.engine.CheckFiles(); err != nil {
		return p, fmt.Errorf("%w: the files of the source are damaged: %w", errInvalidSnapshot, err)
	}
	it, err := t.engine.Iter(nil, nil)
	if err != nil {
		return p, err
	}
	ok := it.First()
	for ok && storage.KnownTable(it.Key()) {
		ok = it.SeekGE([]byte{it.Key()[0] + 1})
	}
	if err := it.Close(); err != nil {
		return p, err
	}
	if ok {
		return p, state.ErrInvalidTransfer
	}
	return state.Adopt(t.engine, t.o.Local, t.o.Cluster, t.o.Log)
}
