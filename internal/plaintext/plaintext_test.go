package plaintext_test

import (
	"testing"
	"unicode/utf8"

	"github.com/holt-project/holt/internal/plaintext"
)

func TestShortening(t *testing.T) {
	for _, c := range []struct {
		text                            string
		limit                           int
		truncate, tail, clip, clipRunes string
	}{
		{"", 5, "", "", "", ""},
		{"abcde", 5, "abcde", "abcde", "abcde", "abcde"},
		{"abcdef", 5, "abcde", "bcdef", "ab...", "abcd…"},
		{"abcdef", 3, "abc", "def", "...", "ab…"},
		{"abcdef", 2, "ab", "ef", "ab", "a…"},
		{"abcdef", 0, "", "", "", ""},
		{"abcdef", -1, "", "", "", ""},
		{"äöüß", 5, "äö", "üß", "ä...", "äöüß"},
		{"äöüßé", 4, "äö", "ßé", "...", "äöü…"},
		{"a\xffb", 5, "ab", "ab", "ab", "a\uFFFDb"},
	} {
		for name, result := range map[string]struct{ got, want string }{
			"Truncate":  {plaintext.Truncate(c.text, c.limit), c.truncate},
			"Tail":      {plaintext.Tail(c.text, c.limit), c.tail},
			"Clip":      {plaintext.Clip(c.text, c.limit, "..."), c.clip},
			"ClipRunes": {plaintext.ClipRunes(c.text, c.limit), c.clipRunes},
		} {
			if result.got != result.want {
				t.Errorf("%s(%q, %d) = %q, want %q", name, c.text, c.limit, result.got, result.want)
			}
		}
	}
}

func TestNoCutExceedsTheLimitOrSplitsACharacter(t *testing.T) {
	const text = "aä€😀\xffz😀€äa"
	for limit := range len(text) + 2 {
		for _, got := range []string{plaintext.Truncate(text, limit), plaintext.Tail(text, limit), plaintext.Clip(text, limit, "…")} {
			if len(got) > limit || !utf8.ValidString(got) {
				t.Errorf("the limit %d gives %q", limit, got)
			}
		}
	}
}

func TestCleaning(t *testing.T) {
	for _, c := range []struct{ text, oneLine, withoutControls, escape string }{
		{"", "", "", ""},
		{"größer als", "größer als", "größer als", "größer als"},
		{" a  b ", "a b", " a  b ", " a  b "},
		{"\na\r\n\tb\n", "a b", "a b", `\na\r\n\tb\n`},
		{"a\x1b[2Jb", "a [2Jb", "a [2Jb", `a\x1b[2Jb`},
		{"a\u202eb", "a b", "a\u202eb", `a\u202eb`},
		{`say "a"`, `say "a"`, `say "a"`, `say \"a\"`},
	} {
		for name, result := range map[string]struct{ got, want string }{
			"OneLine":         {plaintext.OneLine(c.text), c.oneLine},
			"WithoutControls": {plaintext.WithoutControls(c.text), c.withoutControls},
			"Escape":          {plaintext.Escape(c.text), c.escape},
		} {
			if result.got != result.want {
				t.Errorf("%s(%q) = %q, want %q", name, c.text, result.got, result.want)
			}
		}
	}
}
