package progress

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
			bar := New(&out)
			bar.terminal = terminal
			bar.Show("too early", 0, 0)
			time.Sleep(plainRefresh)
			bar.Show("saving", 3<<20, 0)
			bar.Show("too soon", 0, 0)
			time.Sleep(plainRefresh)
			bar.Show("restoring", 4<<20, 8<<20)
			bar.End()
			time.Sleep(plainRefresh)
			bar.Show("too late", 0, 0)
			if out.String() != want {
				t.Errorf("got %q, want %q", out.String(), want)
			}
		})
	}
}

func TestASmallFileIsCountedInKiB(t *testing.T) {
	got := outOf(100<<10, 400<<10)
	want := "100 of 400 KiB"
	if got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
