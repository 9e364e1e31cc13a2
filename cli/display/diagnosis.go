package display

import (
	"fmt"
	"strings"
	"text/tabwriter"
	"time"

	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/plaintext"
)

// Diagnosis formats a diagnosis as text.
func Diagnosis(d *holtapi.Diagnosis) string {
	var b strings.Builder
	level := d.Level
	if len(d.Findings) == 0 || d.Findings[0].Advisory {
		level = ""
	}
	b.WriteString(Subject(d.Object, d.Namespace, level) + ": " + d.State + "\n")
	for _, f := range d.Findings {
		fmt.Fprintf(&b, "- %s: %s\n", f.Severity, f.Reason())
		b.WriteString(LogLines(f.Log, "  ", holtapi.MaxLogLines))
		fmt.Fprintf(&b, "  Next: %s\n", f.Next)
		if f.Command != "" {
			fmt.Fprintf(&b, "  $ %s\n", f.Command)
		}
	}
	for _, change := range d.Changes {
		fmt.Fprintf(&b, "- %s\n", Change(change, time.Now()))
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

// Subject returns a text such as "deployment/web in shop (down)". The namespace and the level may be empty.
func Subject(object, namespace string, level holtapi.Level) string {
	if namespace != "" {
		object += " in " + namespace
	}
	if level != "" {
		object += " (" + level.Words() + ")"
	}
	return object
}

// LogLines formats at most the last n lines of a log, which may be nil.
func LogLines(log *holtapi.LogExcerpt, indent string, n int) string {
	if log == nil {
		return ""
	}
	var b strings.Builder
	for _, line := range log.Lines[max(0, len(log.Lines)-n):] {
		b.WriteString(indent + "| " + line + "\n")
	}
	return b.String()
}

// Change returns a text such as "changed 2m ago by ann: secret/db: key password changed".
func Change(c holtapi.RecentChange, now time.Time) string {
	text := "changed " + duration.HumanDuration(max(0, now.Sub(c.Time))) + " ago"
	if c.User != "" {
		text += " by " + c.User
	}
	return holtapi.Joined(text, c.Object, c.Summary)
}

func writeVerdicts(b *strings.Builder, verdicts []holtapi.Verdict) {
	w := tabwriter.NewWriter(b, 0, 0, 3, ' ', 0)
	fmt.Fprint(w, "\nNODE\tVERDICT\tREASON\n")
	for _, n := range verdicts {
		if len(n.Refusals) == 0 {
			fmt.Fprintf(w, "%s\tfits\t\n", n.Node)
		}
		for _, r := range n.Refusals {
			fmt.Fprintf(w, "%s\t%s\t%s\n", n.Node, r.Rule, plaintext.ShortLine(strings.Join(r.Reasons, ", "), holtapi.MaxDiagnosisText))
		}
	}
	_ = w.Flush() // writing to a Builder cannot fail
}
