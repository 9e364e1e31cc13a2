package terminal

import (
	"regexp"
	"strings"
	"unicode"
)

var colorCodes = regexp.MustCompile("\x1b\\[[0-9;]*m")

// Plain drops colors and replaces all other control characters except tabs, so that a pod cannot control the terminal.
// It replaces line breaks too, which makes it suitable for a value that must stay on one line.
func Plain(text string) string {
	return strings.Map(func(r rune) rune {
		if r != '\t' && unicode.IsControl(r) {
			return unicode.ReplacementChar
		}
		return r
	}, colorCodes.ReplaceAllString(text, ""))
}
