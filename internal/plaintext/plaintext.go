package plaintext

import (
	"strconv"
	"strings"
	"unicode"
)

// Truncate returns the first limit bytes of text. It drops invalid UTF-8, including a character that the cut has split.
func Truncate(text string, limit int) string {
	end := min(len(text), max(limit, 0))
	return strings.ToValidUTF8(text[:end], "")
}

// Tail returns the last limit bytes of text. It drops invalid UTF-8, including a character that the cut has split.
func Tail(text string, limit int) string {
	start := max(len(text)-max(limit, 0), 0)
	return strings.ToValidUTF8(text[start:], "")
}

// Clip is like Truncate, but ends a shortened text with ellipsis. The ellipsis counts toward the limit, and is left out
// if it does not fit.
func Clip(text string, limit int, ellipsis string) string {
	if len(text) <= limit || len(ellipsis) > limit {
		return Truncate(text, limit)
	}
	return Truncate(text, limit-len(ellipsis)) + ellipsis
}

// ClipRunes shortens text to limit characters, of which the last is "…". Use it where the width on a screen matters more
// than the size. Each byte of invalid UTF-8 becomes U+FFFD.
func ClipRunes(text string, limit int) string {
	if limit <= 0 {
		return ""
	}
	runes := []rune(text)
	if len(runes) > limit {
		runes = append(runes[:limit-1], '…')
	}
	return string(runes)
}

// OneLine replaces each run of white space and unprintable characters with a single space, and trims both ends.
func OneLine(text string) string {
	words := strings.FieldsFunc(text, func(r rune) bool { return r == ' ' || !unicode.IsPrint(r) })
	return strings.Join(words, " ")
}

// WithoutControls replaces each run of control characters, such as line breaks, with a single space, and drops those at
// both ends. Unlike OneLine, it keeps all other characters, including repeated spaces.
func WithoutControls(text string) string {
	return strings.Join(strings.FieldsFunc(text, unicode.IsControl), " ")
}

// Escape spells out unprintable characters, quotes and backslashes as in a Go string literal, without surrounding quotes.
func Escape(text string) string {
	quoted := strconv.Quote(text)
	return quoted[1 : len(quoted)-1]
}

// ShortLine is OneLine with at most limit runes. It suits messages that containers or nodes have written.
func ShortLine(text string, limit int) string {
	return ClipRunes(OneLine(text), limit)
}
