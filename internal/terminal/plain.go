package terminal

import (
	"regexp"
	"strings"
	"unicode"
)

var colorCodes = regexp.MustCompile("\x1b\\[[0-9;]*m")

// Plain drops colors and replaces all other control characters except tabs, so that a pod cannot control the terminal.
// It replaces line breaks too, which makes it suitable for a value that must stay on one line. Characters that change the
// direction of text count as control characters, because they can make a line read as something else.
func Plain(text string) string {
	return strings.Map(func(r rune) rune {
		if r != '\t' && unicode.In(r, unicode.Cc, unicode.Bidi_Control) {
			return unicode.ReplacementChar
		}
		return r
	}, colorCodes.ReplaceAllString(text, ""))
}
