package snaptransfer

import (
	"context"
	"net/http"
	"strconv"
)

// AskLevel returns the feature level of the state at a peer URL, which every release names at the start of a snapshot.
// It does not read the snapshot. Only the options Cluster, Local and Logger are used.
func AskLevel(ctx context.Context, client *http.Client, source string, o FetchOptions) (uint32, error) {
	t := &transfer{client: client, source: source, o: o}
	defer t.releaseSource(ctx)
	resp, err := t.request(ctx, http.MethodGet)
	if err != nil {
		return 0, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return 0, t.responseError(resp)
	}
	t.info.id = resp.Header.Get(headerID)
	level, err := strconv.ParseUint(resp.Header.Get(headerLevel), 10, 32)
	return uint32(level), err
}
