package historycmd

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/keelson-db/keelson/internal/cli/cmdline"
	"github.com/keelson-db/keelson/internal/pb/keelsonpb"
)

// undoAction is what an undo does to a key. Keys are printed in this order, the most harmful action first.
type undoAction int

const (
	deleteKey  undoAction = iota
	leaveKey              // it was changed again since
	changeKey             // it gets an earlier value
	restoreKey            // it was deleted
)

func actionOf(k *keelsonpb.UndoneKey) undoAction {
	switch {
	case k.ChangedSince:
		return leaveKey
	case k.Restored == nil || k.Restored.Deleted:
		return deleteKey
	case k.Current == nil || k.Current.Deleted:
		return restoreKey
	}
	return changeKey
}

// byAction returns the keys in the order of their actions.
func (u *Undone) byAction() []*keelsonpb.UndoneKey {
	return slices.SortedStableFunc(slices.Values(u.Keys), func(a, b *keelsonpb.UndoneKey) int {
		return cmp.Compare(actionOf(a), actionOf(b))
	})
}

// totals returns the lines that count the keys of each action, and warn of a partial undo.
func (u *Undone) totals() string {
	n := map[undoAction]int{}
	for _, k := range u.Keys {
		n[actionOf(k)]++
	}
	text := fmt.Sprintf("Keys: %d to delete, %d to change, %d to restore", n[deleteKey], n[changeKey], n[restoreKey])
	if u.Done {
		text = fmt.Sprintf("Keys: %d deleted, %d changed, %d restored", n[deleteKey], n[changeKey], n[restoreKey])
	}
	if n[leaveKey] > 0 {
		text += fmt.Sprintf(", %d left alone", n[leaveKey])
	}
	text += ".\n"
	if u.Partial {
		text += "This undo is partial: " +
			"the same transaction also changed keys outside of this prefix, which stay as they are.\n"
	}
	return text
}

// describeUndone returns the lines that say what happens to a key.
func describeUndone(k *keelsonpb.UndoneKey) []string {
	written := fmt.Sprintf("at revision %d, %s, by %s",
		k.Current.GetKv().GetModRevision(), timeOf(k.Current), authorOf(k.Current))
	action := actionOf(k)
	switch {
	case action == leaveKey:
		return []string{"left alone: changed again " + written}
	case action == deleteKey && k.Current.GetTimeMs() != 0:
		return []string{"deleted (written " + written + ")"}
	case k.LeaseGone:
		return append(describeChange(k.Current, k.Restored),
			"(without its lease, which has ended: the key stays until it is deleted)")
	}
	return describeChange(k.Current, k.Restored)
}

// selectUndone fills r from the arguments of an undo. They are either revisions with an optional prefix, or a key,
// which stands for its last change. A single argument is a key unless it has only digits and separators.
func selectUndone(ctx context.Context, x *cmdline.Connection, r *keelsonpb.UndoRequest, args []string) (err error) {
	if len(args) == 1 && strings.Trim(args[0], "0123456789,.-– ") != "" {
		r.Key = []byte(args[0])
		out, err := versions(ctx, x, &keelsonpb.VersionsRequest{Key: r.Key, Limit: 1, KeysOnly: true})
		if err != nil {
			return err
		}
		if len(out.Versions) == 0 {
			return cmdline.UsageErrorf("%q is not a revision, nor a key with a history", args[0])
		}
		r.First = out.Versions[0].Kv.ModRevision
		return nil
	}
	first, last, several := strings.Cut(args[0], "-")
	r.First, err = parseRevision(first)
	if err == nil && several {
		r.Last, err = parseRevision(last)
	}
	if len(args) > 1 {
		r.Key, r.RangeEnd = PrefixRange(args[1:])
	}
	return err
}
