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
func Plan(out io.Writer, r *holtapi.PlanReport) error { return printPlan(out, r, r.Objects, r.Pods) }

// PlanProblems prints only the objects and pods of a report that need attention, and the totals.
func PlanProblems(out io.Writer, r *holtapi.PlanReport) error {
	var objects []holtapi.PlannedObject
	for _, o := range r.Objects {
		if o.Action != holtapi.ActionRefused && len(o.Warnings) > 0 {
			o.Action = "note"
		}
		if o.Action == holtapi.ActionRefused || len(o.Warnings) > 0 {
			o.Fields = nil
			objects = append(objects, o)
		}
	}
	waiting := slices.DeleteFunc(slices.Clone(r.Pods), func(p holtapi.PlannedPod) bool { return p.Action != holtapi.ActionWait })
	return printPlan(out, r, objects, waiting)
}

func printPlan(out io.Writer, r *holtapi.PlanReport, objects []holtapi.PlannedObject, pods []holtapi.PlannedPod) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	for _, o := range objects {
		printPlannedObject(w, o, string(o.Action))
	}
	for _, o := range r.Blocked {
		printPlannedObject(w, o, "blocked")
	}
	alike := map[holtapi.PlannedPod]int{}
	total := map[holtapi.PlanAction]int{}
	for _, p := range r.Pods {
		alike[p]++
		total[p.Action]++
	}
	if len(pods) > 0 {
		fmt.Fprint(w, "\nACTION\tPODS\tNAME\tNODE\tREASON\n")
	}
	for _, p := range slices.Compact(slices.Clone(pods)) {
		action := string(p.Action)
		if p.Action == holtapi.ActionEnd {
			action = "stop" // as in the summary
		}
		fmt.Fprintf(w, "%s\t%d\t%s/%s\t%s\t%s\n", action, alike[p], p.Namespace, p.Name, cmp.Or(p.Node, "-"), cmp.Or(p.Reason, "-"))
	}
	fmt.Fprintf(w, "\nPods: %d would start, %d would stop, %d would wait.\n",
		total[holtapi.ActionCreate]+total[holtapi.ActionPlace], total[holtapi.ActionEnd], total[holtapi.ActionWait])
	for _, note := range r.Notes {
		fmt.Fprintln(w, "Note:", note)
	}
	if r.Incomplete != "" {
		fmt.Fprintln(w, "Incomplete:", r.Incomplete)
	}
	return w.Flush()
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
