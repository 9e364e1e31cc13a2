package terminal

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"unicode"
)

// WriteJSON writes the value as JSON and a line break, bypassing a Filter. With an empty indent, it writes a single line.
// It also escapes DEL, the C1 control characters and those that change the direction of text, which encoding/json leaves as
// they are although a terminal may obey them. They can occur only inside strings, so the JSON still decodes to the same value.
func WriteJSON(w io.Writer, value any, indent string) error {
	var encoded bytes.Buffer
	encoder := json.NewEncoder(&encoded)
	encoder.SetIndent("", indent)
	if err := encoder.Encode(value); err != nil {
		return err
	}
	var escaped bytes.Buffer
	escaped.Grow(encoded.Len())
	for _, r := range encoded.String() {
		if (r >= 0x7f && r <= 0x9f) || unicode.Is(unicode.Bidi_Control, r) {
			fmt.Fprintf(&escaped, `\u%04x`, r)
		} else {
			escaped.WriteRune(r)
		}
	}
	_, err := escaped.WriteTo(Unfiltered(w))
	return err
}
