package holtapi

import (
	"encoding/json"
	"strings"
	"unicode"
)

// ChangedField is a changed field. From is nil for a new field, and To for a removed field.
type ChangedField struct {
	Path string `json:"path"`
	From any    `json:"from,omitempty"`
	To   any    `json:"to,omitempty"`
}

// HiddenValue stands for a value that must not be shown.
const HiddenValue = "(hidden)"

// HideValue returns HiddenValue for a value of a ChangedField, unless it is nil.
func HideValue(v any) any {
	if v == nil {
		return nil
	}
	return HiddenValue
}

// WithoutValues returns a field that shows only whether it was added, changed or removed.
func (f ChangedField) WithoutValues() ChangedField {
	return ChangedField{Path: f.Path, From: HideValue(f.From), To: HideValue(f.To)}
}

// ValueText returns a value of a ChangedField as JSON, or "(unset)".
func ValueText(v any) string {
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
func (f ChangedField) Shortened(limit int) (short ChangedField, cut bool) {
	from := PlainValue(f.From)
	to := PlainValue(f.To)
	same := 0
	for same < min(len(from), len(to)) && from[same] == to[same] {
		same++
	}
	start := max(0, same-limit/4)
	short = ChangedField{Path: f.Path, From: excerpt(f.From, from, start, limit), To: excerpt(f.To, to, start, limit)}
	return short, max(len(from), len(to)) > limit
}

// PlainValue is ValueText, but returns a string without quotes.
func PlainValue(v any) string {
	if text, ok := v.(string); ok {
		return text
	}
	return ValueText(v)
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
