package migratecmd

import (
	"fmt"
	"io"
	"text/tabwriter"
	"time"

	"github.com/keelson-db/keelson/internal/cli/cmdline"
	"github.com/keelson-db/keelson/internal/migrate/etcddir"
	"github.com/keelson-db/keelson/internal/migrate/etcdimport"
	"github.com/keelson-db/keelson/internal/state/membership"
)

// reportImportCheck prints what an import would read. Data that it would leave out is an error, unless partial is set.
func reportImportCheck(w io.Writer, out *cmdline.Printer, s *etcdimport.Summary, partial bool) (err error) {
	if out.IsJSON() {
		err = printImportSummaryJSON(out, s)
	} else {
		err = printImportSummary(w, s)
	}
	if err != nil || partial || len(s.LeftOut) == 0 {
		return err
	}
	return cmdline.ExplainedError("%w", etcdimport.PartialError(s.LeftOut, "--"+partialFlag))
}

// printImportSummary prints as text what an import would read.
func printImportSummary(w io.Writer, s *etcdimport.Summary) error {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintf(t, "etcd\t%s, %.1f MiB\n", s.StorageVersion, float64(s.Bytes)/(1<<20))
	fmt.Fprintf(t, "cluster\t%x\n", s.Cluster)
	fmt.Fprintf(t, "member\t%x of %s\n", s.Member, membership.Labels(s.Members))
	fmt.Fprintf(t, "keys\t%d versions, up to revision %d", s.Versions, s.Revision)
	if s.Compact > 0 {
		fmt.Fprintf(t, ", compacted at %d", s.Compact)
	}
	fmt.Fprintf(t, "\nleases\t%d\n", s.Leases)
	fmt.Fprintf(t, "users\t%d, and %d roles, authentication is %s\n",
		s.Users, s.Roles, map[bool]string{true: "on", false: "off"}[s.Auth])
	fmt.Fprintf(t, "alarms\t%d\n", s.Alarms)
	fmt.Fprintf(t, "log\t%d entries are not in the database yet and will be applied\n", s.Last-s.Index)
	for _, o := range s.LeftOut {
		fmt.Fprintf(t, "left out\t%s\n", o)
	}
	if len(s.LeftOut) > 0 {
		fmt.Fprintf(t, "\nThe rest was read in %s. A server imports it only with --%s.\n",
			s.Took.Round(time.Millisecond), partialFlag)
		return t.Flush()
	}
	fmt.Fprintf(t, "\nAll of it was read in %s and can be imported. "+
		"Stop every member of the cluster, then start keelson on their directories.\n",
		s.Took.Round(time.Millisecond))
	return t.Flush()
}

// printImportSummaryJSON prints the same as one JSON object.
func printImportSummaryJSON(out *cmdline.Printer, s *etcdimport.Summary) error {
	members := append([]cmdline.JSONMember{}, cmdline.MembershipToJSON(s.Members)...)
	return out.JSON(map[string]any{
		"storage_version": s.StorageVersion, "cluster_version": s.ClusterVersion, "bytes": s.Bytes,
		"cluster": cmdline.Hex(s.Cluster), "member": cmdline.Hex(s.Member), "members": members,
		"versions": s.Versions, "revision": s.Revision, "compacted": s.Compact,
		"leases": s.Leases, "users": s.Users, "roles": s.Roles, "auth": s.Auth, "alarms": s.Alarms,
		"left_out": append(etcddir.Omissions{}, s.LeftOut...),
		"applied":  s.Index, "committed": s.Commit, "last_index": s.Last, "seconds": s.Took.Seconds(),
	})
}
