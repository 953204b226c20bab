// Package console serves the web console below /ui/: a page for people to see and change keys, members, leases and
// users. docs/guide/console.md is the guide for users, and its decision record explains the decisions.
//
// The page is plain HTML, CSS and JavaScript modules in the directory app, embedded as they are, so there is no build
// step. It has no access of its own: it calls /kv/ and /v3/ like any other client, with the permissions of the user who has
// logged in. The routes below /ui/api/ do for the same user what a browser cannot: they ask all members for their health and
// load, keep the last hour for the charts, search the names of keys and decode Kubernetes' objects.
//
// Goroutines: Run, and one for each member during a request for the health or the load.
//
// Invariants: the files refer to nothing outside this server, and the policy that is sent with them forbids it, as it
// forbids scripts and styles that are not files of this package. Values are inserted into the page as text only.
//
// Limits: maxAppBytes, loadTimeout, maxSearchTime, maxMatches, maxDecodeBytes, maxDecodeValues, decodeBodyTimeout and
// trendLength.
package console
