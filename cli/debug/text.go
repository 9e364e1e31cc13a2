package debug

import (
	"bufio"
	"index/suffixarray"
	"io"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"github.com/holt-project/holt/internal/plaintext"
)

const (
	omitted = "…"
	maxText = 2000
	// phraseWords is how many words in a row the program must contain. A whole clause needs only two.
	phraseWords = 3
)

// filter decides which text may enter a bundle.
type filter struct {
	phrases                    *suffixarray.Index
	name, reason, count, frame *regexp.Regexp
}

// newFilter indexes the sentences of a program. The program is public, so its sentences are no secret.
func newFilter(program io.Reader) (*filter, error) {
	var text []byte
	in := bufio.NewReader(program)
	start := 0 // where the current run of printable characters begins in text
	for {
		// An error ends the current run like an unprintable byte, and is handled after that.
		b, err := in.ReadByte()
		if err == nil && b >= ' ' && b <= '~' {
			text = append(text, b)
			continue
		}
		// The linker puts constants side by side, so short runs are machine code.
		if len(text)-start >= 16 {
			text = append(text, 0)
			start = len(text)
		}
		text = text[:start]
		if err == io.EOF {
			break
		}
		if err != nil {
			return nil, err
		}
	}
	return &filter{
		phrases: suffixarray.New(text),
		name:    regexp.MustCompile(`^[\w .,:/+()<=%µ-]*(@sha256:[0-9a-f]{64})?$`),
		reason:  regexp.MustCompile(`^([A-Z]+[a-z]+){2,}$`),
		count:   regexp.MustCompile(`^\d{1,3}(/\d{1,3})?$`),
		frame:   regexp.MustCompile(`^[\w.@-]*/[\w./@-]+\.go:\d+$`),
	}, nil
}

func (f *filter) known(phrase string) bool { return len(f.phrases.Lookup([]byte(phrase), 1)) > 0 }

// value passes the value of an allowed field, unless it looks like a URL with a password or a misplaced join token.
func (f *filter) value(s string) string {
	if len(s) > maxText || !f.name.MatchString(s) || strings.Contains(s, "holt1.") {
		return omitted
	}
	return s
}

// word passes a keyword that the program contains.
func (f *filter) word(s string) string {
	if s != "" && !f.known(s) {
		return omitted
	}
	return s
}

// text keeps the program's phrases, small numbers beside them, reasons, addresses and places in the source.
func (f *filter) text(s string) string {
	var clauses []string
	for clause := range strings.SplitSeq(plaintext.Truncate(s, maxText), ": ") {
		clauses = append(clauses, f.clause(strings.Fields(clause)))
	}
	return strings.Join(slices.Compact(clauses), ": ")
}

func (f *filter) clause(words []string) string {
	inPhrase := make([]bool, len(words))
	n := min(len(words), phraseWords)
	for i := 0; n > 1 && i+n <= len(words); i++ {
		if f.known(strings.TrimRight(strings.Join(words[i:i+n], " "), ".,;")) {
			for j := range n {
				inPhrase[i+j] = true
			}
		}
	}
	for i, word := range words {
		word = strings.Trim(word, ".,;()")
		_, addrErr := netip.ParseAddr(word)
		_, addrPortErr := netip.ParseAddrPort(word)
		isAddress := addrErr == nil || addrPortErr == nil
		switch {
		case inPhrase[i], word == "EOF", f.frame.MatchString(word), f.reason.MatchString(word) && f.known(word):
		case isAddress && !strings.Contains(word, "%"): // a zone is free text
		case f.count.MatchString(word) && (len(words) == 1 || slices.Contains(inPhrase[max(i-1, 0):min(i+2, len(words))], true)):
		default:
			words[i] = omitted
		}
	}
	return strings.Join(slices.Compact(words), " ")
}
