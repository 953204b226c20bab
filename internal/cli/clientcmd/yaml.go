package clientcmd

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"syscall"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/keelson-db/keelson/internal/base/kubeobject"
	"github.com/keelson-db/keelson/internal/cli/cmdline"
)

// runAsYAML runs the command with JSON output and converts that. It needs another process, because upstream's code prints to the
// standard output of its process and may end it at any moment.
func (v *invocation) runAsYAML(c *cobra.Command) error {
	out, err := cmdline.PrinterFor(c, v.Format)
	if err != nil {
		return err
	}
	self, err := os.Executable()
	if err != nil {
		return fmt.Errorf("find this program's file: %w", err)
	}
	end := len(v.args)
	if dash := c.ArgsLenAtDash(); dash >= 0 {
		end -= c.Flags().NArg() - dash + 1
	}
	child := exec.CommandContext(c.Context(), self, slices.Insert(slices.Clone(v.args), end, "--output=json")...) //nolint:gosec // this program
	child.Args[0], child.Stdin, child.Stderr = cmdline.ProductName, os.Stdin, os.Stderr
	child.Cancel = func() error { return child.Process.Signal(syscall.SIGTERM) } // on which a lock is released
	lines, err := child.StdoutPipe()
	if err != nil {
		return err
	}
	if err := child.Start(); err != nil {
		return err
	}
	if err := convertLines(out, lines, path(c) == "get"); err != nil {
		return errors.Join(err, child.Process.Kill())
	}
	err = child.Wait()
	if failed, ok := errors.AsType[*exec.ExitError](err); ok {
		os.Exit(max(failed.ExitCode(), cmdline.ExitError)) // it has printed its error
	}
	return err
}

// convertLines prints each line of JSON as YAML, and other lines as they are.
func convertLines(out *cmdline.Printer, in io.Reader, ofGet bool) error {
	for r := bufio.NewReader(in); ; {
		line, readErr := r.ReadBytes('\n')
		var err error
		switch {
		case !json.Valid(line) || line[0] != '{' && line[0] != '[':
			err = out.Text(string(line))
		case ofGet:
			err = printKeys(out, line)
		default:
			err = out.JSON(json.RawMessage(line))
		}
		if err != nil || errors.Is(readErr, io.EOF) {
			return err
		}
		if readErr != nil {
			return readErr
		}
	}
}

// readableKey is a key in the YAML of get. It has one of the fields for the key, and one of those for the value.
type readableKey struct {
	Key            string            `json:"key,omitempty"`
	KeyBase64      []byte            `json:"key_base64,omitempty"`
	CreateRevision int64             `json:"create_revision"`
	ModRevision    int64             `json:"mod_revision"`
	Version        int64             `json:"version"`
	Lease          string            `json:"lease,omitempty"`
	Value          string            `json:"value,omitempty"`
	ValueBase64    []byte            `json:"value_base64,omitempty"`
	Object         kubeobject.Object `json:"object,omitempty"`
}

// printKeys prints the JSON of get for people: text as text, and the objects of Kubernetes decoded.
func printKeys(out *cmdline.Printer, response []byte) error {
	var r struct {
		Header struct{ Revision int64 }
		Kvs    []*mvccpb.KeyValue
		More   bool
		Count  int64
	}
	if err := json.Unmarshal(response, &r); err != nil {
		return fmt.Errorf("read the response: %w", err)
	}
	keys := make([]readableKey, len(r.Kvs))
	for i, kv := range r.Kvs {
		k := &keys[i]
		k.CreateRevision, k.ModRevision, k.Version, k.Lease = kv.CreateRevision, kv.ModRevision, kv.Version, cmdline.Hex(uint64(kv.Lease))
		k.Key, k.KeyBase64 = textOrBinary(kv.Key)
		if object, err := kubeobject.Decode(kv.Value); err == nil {
			k.Object = object
		} else {
			k.Value, k.ValueBase64 = textOrBinary(kv.Value)
		}
	}
	return out.JSON(struct {
		Revision int64         `json:"revision"`
		Count    int64         `json:"count"`
		More     bool          `json:"more,omitempty"`
		Kvs      []readableKey `json:"kvs"`
	}{r.Header.Revision, r.Count, r.More, keys})
}

func textOrBinary(data []byte) (text string, binary []byte) {
	if utf8.Valid(data) && !bytes.Contains(data, []byte{0}) {
		return string(data), nil
	}
	return "", data
}
