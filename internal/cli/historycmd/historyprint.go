package historycmd

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/keelson-db/keelson/internal/api/kvhttp"
	"github.com/keelson-db/keelson/internal/backup"
	"github.com/keelson-db/keelson/internal/base/kubeobject"
	"github.com/keelson-db/keelson/internal/cli/cmdline"
	"github.com/keelson-db/keelson/internal/cli/valuediff"
	"github.com/keelson-db/keelson/internal/pb/keelsonpb"
)

// valueOf returns the value of a version, or nil if the key did not exist.
func valueOf(v *keelsonpb.Version) []byte {
	if v == nil || v.Deleted {
		return nil
	}
	return append([]byte{}, v.Kv.Value...)
}

// authorOf describes who made a change.
func authorOf(v *keelsonpb.Version) string {
	switch {
	case v.GetExpired():
		return "lease expired"
	case v.GetAuthor() == "" && v.GetAddress() == "":
		return "-"
	case v.Author == "":
		return cmdline.Cell(v.Address)
	case v.Address == "":
		return cmdline.Cell(v.Author)
	}
	return cmdline.Cell(v.Author + ", " + v.Address)
}

// authorOfChange is like authorOf, but adds the field manager of a Kubernetes object. The author alone says little
// there, because it is always the API server.
func authorOfChange(before, after *keelsonpb.Version) string {
	return authorFor(after, kubeobject.Manager(before.GetKv().GetValue(), after.Kv.Value, time.UnixMilli(after.TimeMs)))
}

func authorFor(v *keelsonpb.Version, manager string) string {
	if manager != "" {
		return authorOf(v) + " for " + cmdline.Cell(manager)
	}
	return authorOf(v)
}

func timeOf(v *keelsonpb.Version) string {
	if v.GetTimeMs() == 0 {
		return "-"
	}
	return time.UnixMilli(v.TimeMs).Format(time.DateTime)
}

// row writes a row of a table whose last column has several lines.
func row(t io.Writer, columns []string, last []string) {
	for i, line := range last {
		if i > 0 {
			columns = make([]string, len(columns))
		}
		fmt.Fprintf(t, "%s\t%s\n", strings.Join(columns, "\t"), strings.ReplaceAll(line, "\t", "    "))
	}
}

// describeChange returns the lines that say how a key changed.
func describeChange(before, after *keelsonpb.Version) []string {
	old, value := valueOf(before), valueOf(after)
	switch lines := valuediff.Lines(old, value); {
	case value == nil:
		return []string{"deleted"}
	case len(lines) > 0:
		return lines
	case before.GetKv().GetLease() != after.GetKv().GetLease():
		return []string{fmt.Sprintf("the same value, lease %s → %s", leaseName(before), leaseName(after))}
	}
	return []string{"the same value"}
}

func leaseName(v *keelsonpb.Version) string {
	if v.GetKv().GetLease() == 0 {
		return "none"
	}
	return fmt.Sprintf("%016x", v.Kv.Lease)
}

func printVersions(p *cmdline.Printer, out *keelsonpb.VersionsResponse, limit int64) error {
	if p.IsJSON() {
		return printVersionsJSON(p, out, limit)
	}
	var b strings.Builder
	t := cmdline.Table(&b)
	fmt.Fprintln(t, "REVISION\tTIME\tAUTHOR\tCHANGE")
	for i, v := range out.Versions {
		if limit > 0 && int64(i) == limit {
			_ = t.Flush()
			fmt.Fprintf(&b, "There are older versions: --limit 0 prints all.\n")
			return p.Text(b.String())
		}
		var before *keelsonpb.Version
		if i+1 < len(out.Versions) {
			before = out.Versions[i+1]
		}
		row(t, []string{fmt.Sprint(v.Kv.ModRevision), timeOf(v), authorOfChange(before, v)}, describeChange(before, v))
	}
	_ = t.Flush() // writing to memory does not fail
	return p.Text(b.String())
}

func printChanges(p *cmdline.Printer, out *keelsonpb.ChangesResponse) error {
	if p.IsJSON() {
		return p.JSON(kvhttp.NewChanges(out, true))
	}
	var b strings.Builder
	t := cmdline.Table(&b)
	if len(out.Changes) == 0 {
		fmt.Fprintf(&b, "No key differs between revisions %d and %d.\n", out.From, out.To)
	} else {
		fmt.Fprintln(t, "KEY\tREVISION\tTIME\tAUTHOR\tCHANGE")
	}
	for _, c := range out.Changes {
		last := c.After
		if out.From > out.To {
			last = c.Before
		}
		row(t, []string{cmdline.Printable(c.Key), fmt.Sprint(last.GetKv().GetModRevision()), timeOf(last),
			authorOf(last)}, describeChange(c.Before, c.After))
	}
	_ = t.Flush() // writing to memory does not fail
	printUnknown(&b, out.Unknown)
	return p.Text(b.String())
}

func printUnknown(b *strings.Builder, prefixes [][]byte) {
	for _, prefix := range prefixes {
		fmt.Fprintf(b, "Not compared: keys that begin with %s, because the server did not keep all of their history "+
			"(--history-retention, or a purge).\n", cmdline.Printable(prefix))
	}
}

// maxPrintedKeys is how many keys of an undo are printed for people (count).
const maxPrintedKeys = 100

// Undone is the plan or the result of an undo, or of a restore of keys from a backup.
type Undone struct {
	*keelsonpb.UndoResponse
	From    *Moment // what keys are restored to; nil for an undo
	Skipped int     // keys that are not in the plan because they exist and --skip-changed is given
}

// Moment is the state in a backup that keys are restored to.
type Moment struct {
	backup.Reached
	Before *ChangeEntry // nil without --before
	Fixed  bool         // repeating the command would select the same moment
	Again  string       // how to repeat the restore
}

// summary returns a sentence that says what is different from the backup.
func (u *Undone) summary() string {
	deleted, changed, created := 0, 0, 0
	for _, k := range u.Keys {
		switch {
		case k.Restored == nil:
			created++
		case k.Current == nil || k.Current.Deleted:
			deleted++
		default:
			changed++
		}
	}
	text := fmt.Sprintf("Since revision %d%s these keys have changed: %d deleted, %d changed, %d created.\n",
		u.From.Revision, cmdline.WrittenAt(u.From.Time), deleted, changed, created)
	if u.Skipped > 0 {
		text += fmt.Sprintf("Left alone, because they exist: %d more keys that have changed.\n", u.Skipped)
	}
	return text
}

// PrintUndo prints a plan, or its result.
func PrintUndo(p *cmdline.Printer, out *Undone) error {
	if p.IsJSON() {
		return printUndoJSON(p, out)
	}
	var b strings.Builder
	t := cmdline.Table(&b)
	switch {
	case len(out.Keys) == 0 && out.From != nil:
		fmt.Fprintf(&b, "There is nothing to restore: these keys are as they were at revision %d%s.\n",
			out.From.Revision, strings.TrimSuffix(cmdline.WrittenAt(out.From.Time), ","))
	case len(out.Keys) == 0:
		fmt.Fprintln(&b, "There is nothing to undo: these keys are as they were before.")
	default:
		b.WriteString(out.totals())
		if out.From != nil && !out.Done {
			b.WriteString(out.summary())
		}
		fmt.Fprintln(t, "KEY\tCHANGE")
	}
	for _, k := range out.byAction()[:min(len(out.Keys), maxPrintedKeys)] {
		row(t, []string{cmdline.Printable(k.Key)}, describeUndone(k))
	}
	_ = t.Flush() // writing to memory does not fail
	if more := len(out.Keys) - maxPrintedKeys; more > 0 {
		fmt.Fprintf(&b, "… and %d more keys; -o json prints all.\n", more)
	}
	printUnknown(&b, out.Unknown)
	if out.Done {
		fmt.Fprintf(&b, "Restored at revision %d.\n", out.Header.Revision)
		if out.From != nil && !out.From.Fixed {
			fmt.Fprintf(&b, "To repeat this restore, %s, which would find these changes.\n", out.From.Again)
		}
	}
	return p.Text(b.String())
}

func printVersionsJSON(p *cmdline.Printer, out *keelsonpb.VersionsResponse, limit int64) error {
	if limit > 0 && int64(len(out.Versions)) > limit {
		out.Versions = out.Versions[:limit]
	}
	return p.JSON(kvhttp.NewHistory(out, true))
}

func printUndoJSON(p *cmdline.Printer, out *Undone) error {
	if out.From == nil {
		return p.JSON(kvhttp.NewUndone(out.UndoResponse))
	}
	return p.JSON(struct {
		*kvhttp.Undone
		From    int64        `json:"backup_revision"`
		Until   string       `json:"last_write,omitempty"`
		Before  *ChangeEntry `json:"before,omitempty"`
		Skipped int          `json:"skipped,omitempty"`
	}{kvhttp.NewUndone(out.UndoResponse), int64(out.From.Revision), cmdline.FormatTime(out.From.Time), out.From.Before,
		out.Skipped})
}

// ChangeEntry is the change that --before has found, in JSON.
type ChangeEntry struct {
	Revision int64  `json:"revision"`
	Time     string `json:"time,omitempty"`
	Author   string `json:"author,omitempty"`
	Address  string `json:"address,omitempty"`
	Keys     int    `json:"keys"`
	First    int64  `json:"series_begins"` // see backup.Change
}
