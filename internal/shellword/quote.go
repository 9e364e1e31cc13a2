package shellword

import (
	"runtime"
	"strings"
)

// plainCharacters have no special meaning in the arguments of a POSIX shell, cmd.exe or PowerShell.
const plainCharacters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789+-./:=_"

// Quote returns the text that this system's shell reads as the one argument word. It adds quotes only if they are needed.
func Quote(word string) string {
	isPlain := word != "" && strings.Trim(word, plainCharacters) == ""
	if isPlain {
		return word
	}
	if runtime.GOOS == "windows" { // its paths have no double quotes
		return `"` + word + `"`
	}
	return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
}
