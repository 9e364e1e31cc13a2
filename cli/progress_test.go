package cli

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestProgress(t *testing.T) {
	for terminal, want := range map[bool]string{
		false: "saving: 3 MiB\nrestoring: 50%, 4 of 8 MiB\n",
		true:  "\rsaving       3 MiB\x1b[K\rrestoring    [===============               ] 50%, 4 of 8 MiB\x1b[K\r\x1b[K",
	} {
		synctest.Test(t, func(t *testing.T) {
			var out strings.Builder
			bar := newProgressBar(&out)
			bar.terminal = terminal
			bar.show("too early", 0, 0)
			time.Sleep(plainRefresh)
			bar.show("saving", 3<<20, 0)
			bar.show("too soon", 0, 0)
			time.Sleep(plainRefresh)
			bar.show("restoring", 4<<20, 8<<20)
			bar.end()
			time.Sleep(plainRefresh)
			bar.show("too late", 0, 0)
			if out.String() != want {
				t.Errorf("got %q, want %q", out.String(), want)
			}
		})
	}
}
