package display

import (
	"bufio"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/holt-project/holt/internal/holtapi"
)

// History prints a page of changes, with the newest change last.
func History(out io.Writer, p holtapi.HistoryPage, withNamespaces bool) error {
	w := bufio.NewWriter(out)
	local := func(t time.Time) string { return t.Local().Format(time.DateTime) }
	for _, c := range slices.Backward(p.Changes) {
		object := c.Kind + "/" + c.Name
		if withNamespaces && c.Namespace != "" {
			object = c.Namespace + "/" + object
		}
		line := fmt.Sprintf("%s  %-9s  %s  %s", local(c.Time), c.Type, object, c.Summary)
		fmt.Fprintln(w, holtapi.Printable(line+attribution(c)))
		printFields(w, c.Fields)
	}
	if len(p.Changes) == 0 {
		fmt.Fprintln(w, "No changes found that you are allowed to see.")
	}
	for _, g := range p.Gaps {
		what := "changes"
		if len(g.Types) > 0 {
			what += fmt.Sprint(" of type ", g.Types)
		}
		if g.Namespace != "" {
			what += " in namespace " + g.Namespace
		}
		fmt.Fprintln(w, holtapi.Printable(fmt.Sprintf("Gap: from %s to %s, %s may be missing: %s.", local(g.From), local(g.Until), what, g.Reason)))
	}
	if p.More {
		fmt.Fprintln(w, "There are older changes. To see them, use --limit, --until or --type.")
	} else {
		fmt.Fprintf(w, "This server's history begins at %s.\n", local(p.Begins))
	}
	return w.Flush()
}

// attribution says who made a change, and with which tool. Only a user follows "by", because a client can give its field
// manager any name, including that of another user.
func attribution(c holtapi.Change) string {
	switch {
	case c.User != "" && c.Author != "":
		return "  (by " + c.User + ", via " + c.Author + ")"
	case c.User != "":
		return "  (by " + c.User + ")"
	case c.Author != "":
		return "  (via " + c.Author + ")"
	}
	return ""
}
