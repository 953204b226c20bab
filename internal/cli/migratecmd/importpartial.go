package migratecmd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/keelson-db/keelson/internal/cli/cmdline"
	"github.com/keelson-db/keelson/internal/migrate/etcddir"
	"github.com/keelson-db/keelson/internal/migrate/etcdimport"
)

// partialFlag lets "import" go on although data would be left out. It has the name of the server's flag.
const partialFlag = "import-partial"

// checkComplete returns an error if the running etcd has data that the import would leave out. With --import-partial it
// only prints what is left out.
func (i *onlineImport) checkComplete(ctx context.Context) error {
	db, err := etcddir.OpenDatabase(i.File)
	if err != nil {
		return err
	}
	omissions, err := db.Omissions()
	if err := errors.Join(err, db.Close()); err != nil {
		return err
	}
	keys, err := v2Keys(ctx, &i.conn)
	switch {
	case errors.Is(err, errV2Denied):
		omissions = append(omissions, etcddir.Omission{What: "the " + etcddir.V2Keys + ", which has users of its own"})
	case err != nil:
		fmt.Fprintf(i.stderr, "Keys of the v2 API are not copied, and it is not known whether the etcd has any: %v.\n",
			err)
	}
	omissions.Add(etcddir.V2Keys, keys)
	if len(omissions) == 0 {
		return nil
	}
	if !i.partial {
		return cmdline.ExplainedError("%w", etcdimport.PartialError(omissions, "--"+partialFlag))
	}
	fmt.Fprintf(i.stderr, "The import leaves out %s.\n", omissions)
	return nil
}

var errV2Denied = errors.New("the v2 API denies access")

// v2Node is a key or a directory in an answer of the v2 API.
type v2Node struct {
	Key   string
	Dir   bool
	Nodes []v2Node
}

func (n v2Node) keys() (keys []string) {
	if !n.Dir && n.Key != "" {
		return []string{n.Key}
	}
	for _, child := range n.Nodes {
		keys = append(keys, child.keys()...)
	}
	return keys
}

// v2Keys lists the keys of the v2 API, sorted, at the first endpoint that answers. It returns none if that etcd does
// not serve the v2 API.
func v2Keys(ctx context.Context, x *cmdline.Connection) (keys []string, err error) {
	security, err := x.Secure.TLSConfig()
	if err != nil {
		return nil, err
	}
	client := &http.Client{
		Timeout:       x.Timeout,
		Transport:     &http.Transport{TLSClientConfig: security, DisableKeepAlives: true},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	for _, endpoint := range x.Endpoints {
		keys, err = listV2Keys(ctx, client, cmdline.URLOf(endpoint, security))
		if err == nil || errors.Is(err, errV2Denied) {
			break
		}
	}
	return keys, err
}

func listV2Keys(ctx context.Context, client *http.Client, url string) ([]string, error) {
	target := strings.TrimSuffix(url, "/") + "/v2/keys/?recursive=true"
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, target, nil)
	if err != nil {
		return nil, err
	}
	response, err := client.Do(request)
	if err != nil {
		return nil, err
	}
	defer func() { _ = response.Body.Close() }()
	switch response.StatusCode {
	case http.StatusOK:
	case http.StatusNotFound:
		return nil, nil
	case http.StatusUnauthorized:
		return nil, errV2Denied
	default:
		return nil, fmt.Errorf("%s answers %s", url, response.Status)
	}
	var answer struct{ Node v2Node }
	if err := json.NewDecoder(response.Body).Decode(&answer); err != nil {
		return nil, fmt.Errorf("read the answer of %s: %w", url, err)
	}
	return slices.Sorted(slices.Values(answer.Node.keys())), nil
}
