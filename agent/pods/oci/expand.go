package oci

import (
	"errors"
	"strings"
)

// maxTextBytes bounds a container's environment, and each list of expanded texts. Linux starts no program with more than 6
// MiB of arguments and environment. Without a bound, forty variables that each double the previous one would use up the
// agent's memory.
const maxTextBytes = 8 << 20

var errTooMuchText = errors.New("the environment or the arguments exceed 8 MiB: use shorter variables or fewer $(references), " +
	"or set enableServiceLinks: false")

// Expand expands the references in all texts. It fails if the results exceed maxTextBytes together.
func Expand(texts []string, lookup func(name string) (value string, ok bool)) ([]string, error) {
	out := make([]string, len(texts))
	room := maxTextBytes
	for i, text := range texts {
		out[i] = expand(text, lookup, room)
		room -= len(out[i])
		if room < 0 {
			return nil, errTooMuchText
		}
	}
	return out, nil
}

// expand replaces $(NAME) by the variable's value, as Kubernetes does in commands, arguments and environments: an
// unknown name stays as it is written, and $$ stands for one $. It stops once the result exceeds room.
func expand(text string, lookup func(name string) (value string, ok bool), room int) string {
	var out strings.Builder
	for {
		before, rest, found := strings.Cut(text, "$")
		out.WriteString(before)
		if !found || out.Len() > room {
			return out.String()
		}
		text = rest
		switch {
		case strings.HasPrefix(rest, "$"):
			out.WriteByte('$')
			text = rest[1:]
		case strings.HasPrefix(rest, "("):
			name, after, closed := strings.Cut(rest[1:], ")")
			if !closed {
				return out.String() + "$" + strings.ReplaceAll(rest, "$$", "$") // no later reference is closed either
			}
			if value, ok := lookup(name); ok {
				out.WriteString(value)
			} else {
				out.WriteString("$(" + name + ")")
			}
			text = after
		default:
			out.WriteByte('$')
		}
	}
}
