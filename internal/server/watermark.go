package server

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/keelson-db/keelson/internal/base/ctxtime"
	"github.com/keelson-db/keelson/internal/datastore/sqlreplica"
	"github.com/keelson-db/keelson/internal/storage"
	"github.com/keelson-db/keelson/internal/storage/datadir"
)

const (
	// watermarkFile has the last entry that a server above a SQL database has applied. After a crash, the state can be much older.
	watermarkFile = datadir.WatermarkFile
	// watermarkInterval is the shortest time between two versions of the file.
	watermarkInterval = time.Second
)

// besideState returns the path of a file or directory of the member.
func (d *localState) besideState(name string) string { return d.dir().File(name) }

// readWatermark returns the watermark in the data directory; the zero value if there is none.
func (d *localState) readWatermark() (w sqlreplica.Watermark, err error) {
	path := d.besideState(watermarkFile)
	text, err := storage.ReadFile(d.env.FS, path)
	if err != nil || text == nil {
		return w, err
	}
	if err := json.Unmarshal(text, &w); err != nil {
		return w, fmt.Errorf("read %s: %w; remove this file, which the server writes again", path, err)
	}
	return w, nil
}

// saveWatermark writes the watermark if it has advanced.
func (ds *datastore) saveWatermark() error {
	if ds.watermark.Log == ds.database.ID() && ds.watermark.Entry.Index >= ds.replica.Position().Index {
		return nil
	}
	w, err := ds.replica.Watermark()
	if err != nil {
		return err
	}
	text, err := json.Marshal(w)
	if err != nil {
		return err
	}
	if err := storage.ReplaceFile(ds.env.FS, ds.data.besideState(watermarkFile), text); err != nil {
		return fmt.Errorf("record the last applied entry: %w%s", err, hintDisk(err))
	}
	ds.watermark = w
	return nil
}

// runWatermark keeps the watermark in the data directory up to date.
func (ds *datastore) runWatermark(ctx context.Context) error {
	for failing := false; ; {
		err := ds.saveWatermark()
		if err != nil && !failing {
			ds.log.Warn("after a crash, this server may not notice that the database has lost entries", "error", err.Error())
		}
		if failing = err != nil; !ctxtime.Sleep(ctx, watermarkInterval) {
			return nil
		}
	}
}
