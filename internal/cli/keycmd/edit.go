package keycmd

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/keelson-db/keelson/internal/base/kubeobject"
	"github.com/keelson-db/keelson/internal/cli/cmdline"
)

func editCommand() *cobra.Command {
	return cmdline.ClientCommand(&cobra.Command{
		Use:   "edit KEY",
		Short: "Edit a value in your editor",
		Long: "Edit a value in $VISUAL or $EDITOR, or create it. The key keeps its lease. " +
			"If somebody changes it meanwhile,\n" +
			"or the write fails, your text stays in a file that the command names.",
		Example: "  keelson edit app/config",
		Args:    cmdline.ArgumentCount(1, 1),
	}, func(ctx context.Context, x *cmdline.Connection, args []string) error { return edit(ctx, x, args[0]) })
}

func edit(ctx context.Context, x *cmdline.Connection, key string) error {
	s, err := read(ctx, x, key, false)
	if err != nil {
		return err
	}
	was := s.keys[key]
	old := was.GetValue()
	if kubeobject.Is(old) {
		return fmt.Errorf("%q is a Kubernetes object, "+
			"which \"kubectl edit\" changes and \"keelson get KEY -o yaml\" prints", key)
	}
	if !utf8.Valid(old) || bytes.IndexByte(old, 0) >= 0 {
		return fmt.Errorf("the value of %q is binary, and an editor would damage it", key)
	}
	file, err := os.CreateTemp("", "keelson-edit-*")
	if err != nil {
		return err
	}
	_, err = file.Write(old)
	if err := errors.Join(err, file.Close()); err != nil {
		return errors.Join(err, os.Remove(file.Name()))
	}
	value, err := runEditor(ctx, file.Name())
	if len(old) > 0 && !bytes.Contains(old, []byte("\n")) && bytes.Count(value, []byte("\n")) == 1 {
		// Editors add a final line break, which a one-line value did not have.
		value = bytes.TrimSuffix(bytes.TrimSuffix(value, []byte("\n")), []byte("\r"))
	}
	keys, revision := 0, int64(0)
	if err == nil && !bytes.Equal(value, old) {
		keys = 1
		revision, err = commit(ctx, x, new(change).write(put(key, string(value), was), was))
	}
	if err != nil {
		return cmdline.ExplainedError("%w\nYour text is in %s; \"keelson history\" shows what the key holds",
			x.Explain(err), file.Name())
	}
	return errors.Join(report(x, keys, revision), os.Remove(file.Name()))
}

// runEditor lets the user edit a file and returns its content. Canceling ctx does not kill the editor, because Ctrl+C
// is the editor's to handle.
func runEditor(ctx context.Context, path string) ([]byte, error) {
	editor := cmp.Or(strings.TrimSpace(os.Getenv("VISUAL")), strings.TrimSpace(os.Getenv("EDITOR")))
	words := []string{"sh", "-c", cmp.Or(editor, "vi") + ` "$1"`, "sh", path}
	if runtime.GOOS == "windows" {
		words = append(strings.Fields(cmp.Or(editor, "notepad")), path)
	}
	c := exec.CommandContext(context.WithoutCancel(ctx), words[0], words[1:]...) //nolint:gosec // the user's own editor
	c.Stdin, c.Stdout, c.Stderr = os.Stdin, os.Stdout, os.Stderr
	if err := c.Run(); err != nil {
		return nil, fmt.Errorf("nothing was changed, because the editor ($VISUAL or $EDITOR) failed: %w", err)
	}
	return os.ReadFile(path)
}
