package terminal

import (
	"context"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/cheggaaa/pb/v3"
	"golang.org/x/term"

	"github.com/keelson-db/keelson/internal/base/ctxtime"
)

const (
	// progressInterval is the interval at which the progress is read.
	progressInterval = 100 * time.Millisecond
	// progressStep is the step between two progress lines, in percent, if the output is no terminal.
	progressStep = 10
)

// progressBar shows only the percentage: the import reads, sorts and writes, and these have no common size.
const progressBar pb.ProgressBarTemplate = `{{bar . "[" "=" ">" " " "]"}} {{percent . "%.0f%%"}} {{rtime . "%s left"}}`

// ShowProgress shows which share of some work is done, from 0 to 1, until ended is called: as a bar on a terminal, otherwise as
// lines.
func ShowProgress(w io.Writer, share func() float64) (ended func()) {
	w = Raw(w)
	show, finish := progressLines(w)
	if f, ok := w.(interface{ Fd() uintptr }); ok && term.IsTerminal(int(f.Fd())) {
		bar := pb.New(100).SetTemplate(progressBar).SetWriter(w).SetRefreshRate(progressInterval).Start()
		show, finish = func(percent int) { bar.SetCurrent(int64(percent)) }, func() { bar.Finish() }
	}
	ctx, stop := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		for range ctxtime.Rounds(ctx, progressInterval) {
			show(int(100 * share()))
		}
		show(int(100 * share()))
		finish()
	})
	return func() {
		stop()
		running.Wait()
	}
}

func progressLines(w io.Writer) (show func(percent int), finish func()) {
	said := 0
	return func(percent int) {
		if percent -= percent % progressStep; percent > said {
			said = percent
			fmt.Fprintf(w, "%d %%\n", percent)
		}
	}, func() {}
}
