package terminal

import (
	"regexp"
	"strings"
	"unicode"
)

var colourCodes = regexp.MustCompile("\x1b\\[[0-9;]*m")

// Plain drops colours and replaces other control characters, so that a pod cannot command the terminal.
func Plain(text string) string {
	return strings.Map(func(r rune) rune {
		if r != '\t' && unicode.IsControl(r) {
			return unicode.ReplacementChar
		}
		return r
	}, colourCodes.ReplaceAllString(text, ""))
}
