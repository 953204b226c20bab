package sick

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/keelson-db/keelson/test/harness"
)

// resultsDir has a file for each product and cell, so that the page can be written after any cell has run again.
const resultsDir = "../../bin/sick"

func resultFile(product harness.Kind, c cell) string {
	return filepath.Join(resultsDir, string(product), strings.ReplaceAll(c.name(), "/", "-")+".json")
}

// removeResult keeps an earlier result from standing in for a run that breaks off.
func removeResult(t *testing.T, c cell) {
	must(t, os.RemoveAll(resultFile(harness.Target(), c)))
}

func storeResult(t *testing.T, c cell, r result) {
	file := resultFile(harness.Target(), c)
	text, err := json.MarshalIndent(r, "", "\t")
	must(t, err)
	must(t, os.MkdirAll(filepath.Dir(file), 0o755))
	must(t, os.WriteFile(file, text, 0o644))
}

// loadResult returns nil if no result is stored.
func loadResult(product harness.Kind, c cell) (r *result, err error) {
	text, err := os.ReadFile(resultFile(product, c))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err == nil {
		err = json.Unmarshal(text, &r)
	}
	return r, err
}
