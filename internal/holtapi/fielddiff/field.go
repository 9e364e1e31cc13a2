package fielddiff

import (
	"encoding/json"
	"strings"
	"unicode"
)

// Field is a changed field. From is nil for a new field, and To for a removed field.
type Field struct {
	Path string `json:"path"`
	From any    `json:"from,omitempty"`
	To   any    `json:"to,omitempty"`
}

// Text returns a value of a Field as JSON, or "(unset)".
func Text(v any) string {
	switch v := v.(type) {
	case nil:
		return "(unset)"
	case fragment:
		return string(v)
	}
	text, _ := json.Marshal(v) // it was decoded from JSON
	return string(text)
}

// Printable replaces each character that is not printable, including tabs and line ends.
func Printable(text string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsPrint(r) {
			return r
		}
		return unicode.ReplacementChar
	}, text)
}

// fragment is a part of a value's JSON.
type fragment string

// Shortened replaces each value that is longer than limit bytes with an excerpt around the first difference. Ellipses mark
// the cuts.
func (f Field) Shortened(limit int) (short Field, cut bool) {
	from := Plain(f.From)
	to := Plain(f.To)
	same := 0
	for same < min(len(from), len(to)) && from[same] == to[same] {
		same++
	}
	start := max(0, same-limit/4)
	short = Field{Path: f.Path, From: excerpt(f.From, from, start, limit), To: excerpt(f.To, to, start, limit)}
	return short, max(len(from), len(to)) > limit
}

// Plain is Text, but returns a string without quotes.
func Plain(v any) string {
	if text, ok := v.(string); ok {
		return text
	}
	return Text(v)
}

func excerpt(v any, text string, start, limit int) any {
	if len(text) <= limit {
		return v
	}
	part := strings.ToValidUTF8(text[start:min(start+limit, len(text))], "")
	if start > 0 {
		part = "…" + part
	}
	if start+limit < len(text) {
		part += "…"
	}
	if _, ok := v.(string); ok {
		return part
	}
	return fragment(part)
}
