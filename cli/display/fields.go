package display

import (
	"fmt"
	"io"

	"github.com/holt-project/holt/internal/holtapi"
)

// printFields writes one indented line for each field. Unprintable characters are replaced, so a value
// cannot control the terminal.
func printFields(w io.Writer, fields []holtapi.ChangedField) {
	const limit = 200
	for _, f := range fields {
		f, cut := f.Shortened(limit)
		line := fmt.Sprintf("    %s: %s -> %s", f.Path, holtapi.ValueText(f.From), holtapi.ValueText(f.To))
		if cut {
			line += " (see -o json)"
		}
		fmt.Fprintln(w, holtapi.Printable(line))
	}
}
