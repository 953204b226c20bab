package server

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/keelson-db/keelson/internal/base/ctxtime"
	"github.com/keelson-db/keelson/internal/config"
	"github.com/keelson-db/keelson/internal/state/command"
	"github.com/keelson-db/keelson/internal/storage"
	"github.com/keelson-db/keelson/internal/storage/datadir"
)

// publishPeerURLsPause is the time between two attempts to publish new peer URLs.
const publishPeerURLsPause = time.Second

// detectPeerURLChange returns the peer URLs in the flags, sorted, if they differ from those of the last start, and nil
// otherwise. It does not compare them with the member list, which may have been changed with `member update`. Missing
// flags are no change, because etcd requires them only at the first start.
func (d *data) detectPeerURLChange() ([]string, error) {
	if !d.config.InitialAdvertisePeerURLsGiven {
		return nil, nil
	}
	path := d.dir().File(datadir.PeerURLsFile)
	urls := config.URLStrings(d.config.InitialAdvertisePeerURLs)
	slices.Sort(urls)
	last, err := readLines(d.env.FS, path)
	switch {
	case err != nil:
		return nil, fmt.Errorf("read the peer URLs of the last start: %w%s", err, hintDisk(err))
	case slices.Equal(last, urls):
		return nil, nil
	case last != nil:
		return urls, nil
	}
	return nil, d.savePeerURLs(urls)
}

// savePeerURLs saves the peer URLs for the comparison at the next start.
func (d *data) savePeerURLs(urls []string) error {
	if err := storage.ReplaceFile(d.env.FS, d.dir().File(datadir.PeerURLsFile), []byte(strings.Join(urls, "\n")+"\n")); err != nil {
		return fmt.Errorf("save the peer URLs of this start: %w%s", err, hintDisk(err))
	}
	return nil
}

// publishPeerURLs updates this member's peer URLs in the member list if the flags have changed, so that no operator has
// to run `member update`. If another member has one of the URLs, it retries, because that member may be about to change
// its URLs as well.
func (ms *members) publishPeerURLs(ctx context.Context) error {
	urls := ms.data.changedPeerURLs
	if urls == nil {
		return nil
	}
	if err := waitForLeader(ctx, ms.replica); err != nil {
		return nil //nolint:nilerr // the server stops, and the next start tries again
	}
	members := ms.data.machine.Members()
	before, _ := members.Get(members.LocalID())
	update := &command.MemberUpdate{ID: uint64(members.LocalID()), PeerURLs: urls}
	for lastError := ""; ; {
		if now, _ := members.Get(members.LocalID()); !slices.Equal(now.PeerURLs, before.PeerURLs) || sameURLs(now.PeerURLs, urls) {
			break // the member list was changed with `member update`
		}
		result, err := ms.replica.Propose(ctx, update)
		if err = errors.Join(err, result.Err); err == nil {
			ms.log.Info("updated this member's peer URLs in the member list", "before", before.PeerURLs, "now", urls)
			// Members learn durably that an entry is committed only with the next entry. Without one, a member that is
			// killed now would start with the old URLs and could not connect to this member. An error here has no other
			// effect.
			_, _ = ms.replica.Propose(ctx, update)
			break
		}
		if err.Error() != lastError {
			lastError = err.Error()
			ms.log.Warn("could not update this member's peer URLs in the member list: retrying every second; "+
				"until then it is connected only to members that it can dial itself", "peer-urls", urls, "error", lastError)
		}
		if !ctxtime.Sleep(ctx, publishPeerURLsPause) {
			return nil
		}
	}
	if err := ms.data.savePeerURLs(urls); err != nil {
		ms.log.Warn("could not save the peer URLs: the next start will update the member list again", "error", err.Error())
	}
	return nil
}

func sameURLs(a, b []string) bool {
	return slices.Equal(slices.Sorted(slices.Values(a)), slices.Sorted(slices.Values(b)))
}

// readLines returns the lines of a small file, or nil if the file does not exist.
func readLines(disk vfs.FS, path string) ([]string, error) {
	text, err := storage.ReadFile(disk, path)
	if text == nil {
		return nil, err
	}
	return strings.Fields(string(text)), err
}
