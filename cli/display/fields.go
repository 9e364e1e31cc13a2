package display

import (
	"fmt"
	"io"

	"github.com/holt-project/holt/internal/holtapi/fielddiff"
)

// printFields writes one indented line for each field. Unprintable characters are replaced, so a value
// cannot control the terminal.
func printFields(w io.Writer, fields []fielddiff.Field) {
	const limit = 200
	for _, f := range fields {
		f, cut := f.Shortened(limit)
		line := fmt.Sprintf("    %s: %s -> %s", f.Path, fielddiff.Text(f.From), fielddiff.Text(f.To))
		if cut {
			line += " (see -o json)"
		}
		fmt.Fprintln(w, fielddiff.Printable(line))
	}
}
