package backup

import (
	"path"
	"slices"
	"strings"
)

// noPipefail is what pipefailScript prints if the image has no shell that notices a failure in a pipe.
const noPipefail = "holt:no-pipefail"

// pipefailScript runs its arguments as those of sh -c. Debian's sh has long lacked pipefail, but its images have bash.
const pipefailScript = `if (set -o pipefail) 2>/dev/null; then exec "$0" -o pipefail -c "$@"; fi
if command -v bash >/dev/null; then exec bash -o pipefail -c "$@"; fi
printf ` + noPipefail + ` >&2; exit 1`

var shells = []string{"sh", "ash", "dash", "bash"}

// withPipefail makes a shell command fail if any part of a pipe does. Otherwise only the last part counts, and gzip would turn a
// failed dump into a valid, empty archive.
func withPipefail(args []string) []string {
	isScript := len(args) >= 3 && slices.Contains(shells, path.Base(args[0])) && args[1] == "-c"
	if !isScript || !hasPipe(args[2]) {
		return args
	}
	return slices.Concat([]string{args[0], "-c", pipefailScript, args[0]}, args[2:])
}

// hasPipe reports whether a shell script has a pipe. Where it cannot tell, as in a here-document, it takes any | for one.
func hasPipe(script string) bool {
	inDoubleQuotes := false
	for i := 0; i < len(script); i++ {
		rest := script[i:]
		switch {
		case rest[0] == '\\':
			i++
		case rest[0] == '"':
			inDoubleQuotes = !inDoubleQuotes
		case rest[0] == '`', inDoubleQuotes && strings.HasPrefix(rest, "$("):
			return hasSingleBar(rest)
		case inDoubleQuotes:
		case strings.HasPrefix(rest, "<<"), rest[0] == '#', strings.HasPrefix(rest, "$'"):
			return hasSingleBar(rest)
		case rest[0] == '\'':
			i += 1 + strings.IndexByte(rest[1:], '\'')
		case strings.HasPrefix(rest, "||"), strings.HasPrefix(rest, ">|"):
			i++
		case rest[0] == '|':
			return true
		}
	}
	return false
}

func hasSingleBar(text string) bool {
	return strings.Contains(strings.ReplaceAll(text, "||", ""), "|")
}
