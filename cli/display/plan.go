package display

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/holt-project/holt/internal/holtapi"
)

// Plan prints the report of holt plan.
func Plan(out io.Writer, r *holtapi.PlanReport) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	printPlanned(w, r)
	total := map[holtapi.PlanAction]int{}
	for _, p := range r.Pods {
		total[p.Action]++
	}
	fmt.Fprintf(w, "\nPods: %d would start, %d would stop, %d would wait.\n",
		total[holtapi.ActionCreate]+total[holtapi.ActionPlace], total[holtapi.ActionEnd], total[holtapi.ActionWait])
	for _, note := range r.Notes {
		fmt.Fprintln(w, "Note:", note)
	}
	return finishPlan(w, r)
}

// PlanProblems prints only the objects and pods of a report that need attention.
func PlanProblems(out io.Writer, r *holtapi.PlanReport) error {
	problems := holtapi.PlanReport{Blocked: r.Blocked}
	for _, o := range r.Objects {
		o.Fields = nil
		if o.Action == holtapi.ActionRefused {
			problems.Objects = append(problems.Objects, o)
		} else if len(o.Warnings) > 0 {
			o.Action = "note"
			problems.Objects = append(problems.Objects, o)
		}
	}
	problems.Pods = slices.DeleteFunc(slices.Clone(r.Pods), func(p holtapi.PlannedPod) bool { return p.Action != holtapi.ActionWait })
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	printPlanned(w, &problems)
	return finishPlan(w, r)
}

func finishPlan(w *tabwriter.Writer, r *holtapi.PlanReport) error {
	if r.Incomplete != "" {
		fmt.Fprintln(w, "Incomplete:", r.Incomplete)
	}
	return w.Flush()
}

func printPlanned(w io.Writer, r *holtapi.PlanReport) {
	for _, o := range r.Objects {
		printPlannedObject(w, o, string(o.Action))
	}
	for _, o := range r.Blocked {
		printPlannedObject(w, o, "blocked")
	}
	alike := map[holtapi.PlannedPod]int{}
	for _, p := range r.Pods {
		alike[p]++
	}
	if len(r.Pods) > 0 {
		fmt.Fprint(w, "\nACTION\tPODS\tNAME\tNODE\tREASON\n")
	}
	for _, p := range slices.Compact(slices.Clone(r.Pods)) {
		action := string(p.Action)
		if p.Action == holtapi.ActionEnd {
			action = "stop" // as in the summary
		}
		fmt.Fprintf(w, "%s\t%d\t%s/%s\t%s\t%s\n", action, alike[p], p.Namespace, p.Name, cmp.Or(p.Node, "-"), cmp.Or(p.Reason, "-"))
	}
}

func printPlannedObject(w io.Writer, o holtapi.PlannedObject, action string) {
	fmt.Fprintf(w, "%-9s %s %s\n", action, o.Kind, strings.TrimPrefix(o.Namespace+"/"+o.Name, "/"))
	printFields(w, o.Fields)
	if o.Reason != "" {
		fmt.Fprintf(w, "    %s\n", o.Reason)
	}
	for _, warning := range o.Warnings {
		fmt.Fprintf(w, "    warning: %s\n", warning)
	}
}
