package progress

import (
	"fmt"
	"io"
	"strings"
	"sync"
	"time"

	"github.com/holt-project/holt/internal/terminal"
)

const (
	barWidth = 30
	// A terminal's line is redrawn every barRefresh. Other outputs get a new line every plainRefresh.
	barRefresh   = 200 * time.Millisecond
	plainRefresh = 5 * time.Second
)

// Bar shows how far a transfer is. A short transfer shows nothing. Any goroutine may call its methods.
type Bar struct {
	out      io.Writer
	terminal bool

	mu           sync.Mutex
	last         time.Time // when the bar was made or drawn; guarded by mu, like the rest
	drawn, ended bool
}

// New returns a bar that writes to out.
func New(out io.Writer) *Bar {
	return &Bar{out: out, terminal: terminal.CanRedraw(out), last: time.Now()}
}

// Show is a backup.Progress.
func (b *Bar) Show(step string, done, total int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	refresh := plainRefresh
	if b.terminal {
		refresh = barRefresh
	}
	if b.ended || time.Since(b.last) < refresh {
		return
	}
	b.last = time.Now()
	amount := fmt.Sprintf("%d MiB", done>>20)
	bar := ""
	if total > 0 {
		done = min(done, total)
		filled := int(barWidth * done / total)
		amount = fmt.Sprintf("%d%%, %s", 100*done/total, outOf(done, total))
		bar = "[" + strings.Repeat("=", filled) + strings.Repeat(" ", barWidth-filled) + "] "
	}
	b.drawn = b.terminal
	if b.terminal {
		fmt.Fprintf(terminal.Unfiltered(b.out), "\r%-12s %s%s\x1b[K", terminal.Plain(step), bar, amount)
	} else {
		fmt.Fprintf(b.out, "%s: %s\n", step, amount)
	}
}

// outOf formats two sizes in bytes, in a unit that suits the total.
func outOf(done, total int64) string {
	if total < 2<<20 {
		return fmt.Sprintf("%d of %d KiB", done>>10, total>>10)
	}
	return fmt.Sprintf("%d of %d MiB", done>>20, total>>20)
}

// Note prints a line above the bar.
func (b *Bar) Note(line string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.eraseLocked()
	fmt.Fprintln(b.out, line)
}

// End erases the bar, and shows nothing afterwards.
func (b *Bar) End() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.eraseLocked()
	b.ended = true
}

func (b *Bar) eraseLocked() {
	if b.drawn {
		fmt.Fprint(terminal.Unfiltered(b.out), "\r\x1b[K")
	}
	b.drawn = false
}
