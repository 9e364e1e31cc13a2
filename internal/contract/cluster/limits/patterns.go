package limits

import (
	"strconv"
	"strings"
	"unicode/utf8"
)

const (
	// maxRepeat is the most that the package regexp allows for the product of nested repetitions.
	maxRepeat = 1000
	// A node may copy a Unicode class for each of its repetitions, and folding the case of a wide range takes milliseconds.
	unicodeClassWeight = 100
	wideRangeSize      = 500
	// maxPatternSize keeps sums from overflowing.
	maxPatternSize = 1 << 30
)

// PatternSize bounds the instructions of a regular expression, to which its memory and its time for each byte are proportional.
// It does not parse the expression, because that can take seconds itself.
func PatternSize(pattern string) int {
	size := 0
	weight := 4 // in quarters
	wide := 0
	for i := range len(pattern) {
		size += 2
		before := pattern[:i]
		rest := pattern[i:]
		switch {
		case strings.HasPrefix(rest, `\p`), strings.HasPrefix(rest, `\P`):
			weight += 4 * unicodeClassWeight
		case strings.HasPrefix(rest, `\x{`), rest[0] >= utf8.RuneSelf && strings.HasSuffix(before, "-"):
			weight++
			wide++
		case rest[0] >= utf8.RuneSelf:
			weight++
		case rest[0] != '{':
		case strings.HasSuffix(before, ")"), strings.HasSuffix(before, `\E`): // the group may hold all that came before
			size = min(size*repeats(rest), 2*maxRepeat*(i+1))
		default:
			size += 2 * repeats(rest)
		}
	}
	estimate := float64(size)*float64(weight)/4 + float64(wide*wideRangeSize)
	return int(min(estimate, maxPatternSize))
}

// repeats returns the largest count if text begins with {N}, {N,} or {N,M}. Otherwise it returns 1.
func repeats(text string) int {
	counts, _, _ := strings.Cut(text[1:min(len(text), len("{1000,1000}"))], "}")
	least, most, _ := strings.Cut(counts, ",")
	n, _ := strconv.Atoi(least) // other texts are literals
	m, _ := strconv.Atoi(most)
	return min(max(1, n, m), maxRepeat)
}
