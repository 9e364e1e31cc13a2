package terminal

import (
	"io"
	"strings"
	"testing"
)

func TestFilter(t *testing.T) {
	for name, test := range map[string]struct {
		writes []string
		want   string
	}{
		"tables and prompts": {[]string{"a\tb\n", "yes? "}, "a\tb\nyes? "},
		"colors":             {[]string{"\x1b[31mred\x1b[0m\r\n"}, "red\n"},
		"a window title":     {[]string{"\x1b]0;title\a"}, "\uFFFD]0;title\uFFFD"},
		"a redrawn line":     {[]string{"bad\rgood"}, "bad\uFFFDgood"},
		"reversed text":      {[]string{"a\u202eb\u2066 שלום"}, "a\uFFFDb\uFFFD שלום"},
		"a split sequence":   {[]string{"\x1b", "[2J"}, "\uFFFD[2J"},
		"a split character":  {[]string{"\xe2", "\x82", "\xac"}, "€"},
		"a split control":    {[]string{"\xc2", "\x9b2J"}, "\uFFFD2J"},
		"invalid UTF-8":      {[]string{"\x9b\xe2", "\n"}, "\uFFFD\uFFFD\n"},
	} {
		var out strings.Builder
		filtered := Filter(&out)
		for _, text := range test.writes {
			n, err := io.WriteString(filtered, text)
			if err != nil || n != len(text) {
				t.Errorf("%s: wrote %d of %d bytes: %v", name, n, len(text), err)
			}
		}
		if out.String() != test.want {
			t.Errorf("%s: got %q, want %q", name, &out, test.want)
		}
	}
}

func TestUnfilteredReturnsTheOriginalWriter(t *testing.T) {
	out := new(strings.Builder)
	for _, w := range []io.Writer{out, Filter(out), Filter(Filter(out))} {
		if got := Unfiltered(w); got != out {
			t.Errorf("got a %T", got)
		}
	}
}
