package namespace

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/holt-project/holt/cli/apply"
)

// lineWidth is where a list of names wraps.
const lineWidth = 110

func formatTime(t time.Time) string { return t.Local().Format(time.DateTime) }

func formatMoment(t, now time.Time) string {
	return fmt.Sprintf("%s (%s ago)", formatTime(t), duration.HumanDuration(max(now.Sub(t), 0)))
}

func (p *plan) print(out io.Writer, now time.Time) error {
	var b strings.Builder
	fmt.Fprintln(&b, p.headline(now))

	names := map[string][]string{}
	for _, s := range p.steps {
		if !isHistory(s.saved) {
			names[string(s.action)] = append(names[string(s.action)], apply.Name(s.saved))
		}
	}
	for _, u := range p.deletes {
		if !isHistory(u) {
			names["delete"] = append(names["delete"], apply.Name(u))
		}
	}
	fmt.Fprintln(&b, "\nObjects:")
	for _, label := range []string{string(creates), string(changes), string(restarts), "delete"} {
		printNames(&b, fmt.Sprintf("  %-9s", label), names[label])
	}
	if count := len(names[string(keeps)]); count > 0 {
		fmt.Fprintf(&b, "  %-9s%d unchanged\n", keeps, count)
	}
	if len(p.claims) > 0 {
		fmt.Fprintln(&b, "\nVolumes:")
	}
	for _, c := range p.claims {
		text := c.describe(p.source, now)
		if p.survey.resumed.hasFilledVolumes() {
			text = "done"
		}
		fmt.Fprintf(&b, "  %s: %s\n", c.desired.Name, text)
	}
	printReasons(&b, "Left out:", p.omitted)
	printReasons(&b, "Left as they are:", p.spared)
	if len(p.notes) > 0 {
		fmt.Fprintf(&b, "\n%s\n", strings.Join(p.notes, "\n"))
	}
	b.WriteString(p.remainingSteps())
	_, err := fmt.Fprintln(out, b.String())
	return err
}

func printReasons(b *strings.Builder, heading string, names map[string][]string) {
	if len(names) > 0 {
		fmt.Fprintln(b, "\n"+heading)
	}
	for _, reason := range slices.Sorted(maps.Keys(names)) {
		printNames(b, "  ", names[reason])
		fmt.Fprintf(b, "    because %s\n", reason)
	}
}

func (p *plan) headline(now time.Time) string {
	o := p.options
	var from string
	if point := p.source.point; point != nil {
		from = fmt.Sprintf("the recovery point %s from %s", point.ID, formatMoment(point.Taken, now))
		if point.Reason != "" {
			from += fmt.Sprintf(", which has the reason %q", point.Reason)
		}
	} else {
		from = "the trash, where it went at " + formatMoment(p.source.trashed.Deleted, now)
	}
	switch {
	case o.OnlyMissing:
		return fmt.Sprintf("This adds the objects that the namespace %s lacks from %s.\nIts pods and data are not touched.", o.target(), from)
	case p.survey.resumed != nil:
		return fmt.Sprintf("This resumes the unfinished restore of the namespace %s from %s.", o.target(), from)
	case p.survey.namespace == nil && o.isCopy():
		return fmt.Sprintf("This creates the namespace %s as a stopped copy of %s, from %s.", o.Into, o.Namespace, from)
	case p.survey.namespace == nil:
		return fmt.Sprintf("This restores the deleted namespace %s from %s.", o.Namespace, from)
	}
	text := fmt.Sprintf("This replaces the content of the namespace %s with that of %s from %s.\nAll of its pods stop.", o.target(), o.Namespace, from)
	if !o.isCopy() {
		text = fmt.Sprintf("This restores the existing namespace %s from %s.\nAll of its pods stop.", o.Namespace, from)
	}
	if unfinished := unfinishedIn(p.survey.namespace, p.live[key{apply.ConfigMap, journalName}]); unfinished != nil {
		text += " This replaces another restore, which has not finished."
		if unfinished.Point != "" && unfinished.From == o.target() {
			text += "\nThat one was going back to the recovery point " + unfinished.Point + "; to do the same, pass it with --point."
		}
		if unfinished.Undo == "" {
			return text + "\nNo recovery point has the state from just before that one, so this CANNOT be undone."
		}
		return text + "\nThe recovery point " + unfinished.Undo + " has the state from before that one."
	}
	if o.NoBackup {
		return text + " Its present state is NOT saved."
	}
	return text + " Before that, a new recovery point saves its present state."
}

// remainingSteps lists what the user has to do after the restore. It is empty if there is nothing.
func (p *plan) remainingSteps() (text string) {
	if len(p.manual) > 0 {
		text += "\nSteps that remain for you:\n  " + strings.Join(p.manual, "\n  ") + "\n"
	}
	if len(p.additions) > 0 {
		text += "\nTo add what is left out afterward, without touching pods or data, run:\n  for " + strings.Join(p.additions, "\n  for ") + "\n"
	}
	if len(p.starts) > 0 {
		text += "\nTo start the workloads that are stopped, run:\n  " + strings.Join(p.starts, "\n  ") + "\n"
	}
	return text
}

// isHistory reports whether an object is a revision of a workload, which the plan does not mention.
func isHistory(u object) bool {
	return is(u, apply.ControllerRevision) || is(u, apply.ReplicaSet) && isControlledBy(u, apply.Deployment)
}

// printNames writes sorted names after a prefix, and wraps long lines.
func printNames(b *strings.Builder, prefix string, names []string) {
	if len(names) == 0 {
		return
	}
	line := prefix
	for i, name := range slices.Sorted(slices.Values(names)) {
		switch {
		case i == 0:
			line += name
		case len(line)+len(name) > lineWidth:
			fmt.Fprintln(b, line+",")
			line = strings.Repeat(" ", len(prefix)) + name
		default:
			line += ", " + name
		}
	}
	fmt.Fprintln(b, line)
}
