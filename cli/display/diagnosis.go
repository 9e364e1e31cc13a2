package display

import (
	"fmt"
	"strings"
	"text/tabwriter"

	"github.com/holt-project/holt/internal/holtapi/whyapi"
	"github.com/holt-project/holt/internal/plaintext"
)

// Diagnosis formats a diagnosis as text.
func Diagnosis(d *whyapi.Diagnosis) string {
	var b strings.Builder
	b.WriteString(d.Object)
	if d.Namespace != "" {
		b.WriteString(" in " + d.Namespace)
	}
	b.WriteString(": " + d.State + "\n")
	for _, f := range d.Findings {
		fmt.Fprintf(&b, "- %s: %s\n  Next: %s\n", f.Severity, f.Reason(), f.Next)
		if f.Command != "" {
			fmt.Fprintf(&b, "  $ %s\n", f.Command)
		}
	}
	for _, note := range d.Notes {
		fmt.Fprintf(&b, "- note: %s\n", note)
	}
	if len(d.Findings) == 0 && len(d.Checked) > 0 {
		fmt.Fprintf(&b, "No problems found. Checked: %s.\n", strings.Join(d.Checked, ", "))
	}
	if len(d.Unchecked) > 0 {
		fmt.Fprintf(&b, "Not checked: %s.\n", strings.Join(d.Unchecked, "; "))
	}
	if d.Placement != nil && len(d.Placement.Nodes) > 0 {
		writeVerdicts(&b, d.Placement.Nodes)
	}
	return b.String()
}

func writeVerdicts(b *strings.Builder, verdicts []whyapi.Verdict) {
	w := tabwriter.NewWriter(b, 0, 0, 3, ' ', 0)
	fmt.Fprint(w, "\nNODE\tVERDICT\tREASON\n")
	for _, n := range verdicts {
		if len(n.Refusals) == 0 {
			fmt.Fprintf(w, "%s\tfits\t\n", n.Node)
		}
		for _, r := range n.Refusals {
			fmt.Fprintf(w, "%s\t%s\t%s\n", n.Node, r.Rule, plaintext.ShortLine(strings.Join(r.Reasons, ", "), whyapi.MaxText))
		}
	}
	_ = w.Flush() // writing to a Builder cannot fail
}
