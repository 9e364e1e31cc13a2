package cli

import (
	"cmp"
	"fmt"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/plaintext"
)

// formatNotes returns a paragraph about the role bindings and one about the Jobs that a restore holds back, if there are any.
func formatNotes(cmd *cobra.Command, notes holtapi.RestoreNotes) string {
	var text strings.Builder
	withBindings, _ := cmd.Flags().GetBool("role-bindings") // false if the command lacks the flag
	formatRevokedBindings(&text, notes, withBindings)
	formatHeldJobs(&text, notes, explicitClusterFlags(cmd))
	return text.String()
}

func formatRevokedBindings(text *strings.Builder, notes holtapi.RestoreNotes, restored bool) {
	total := len(notes.RoleBindings) + notes.OmittedRoleBindings
	if total == 0 {
		return
	}
	fmt.Fprintf(text, "\nRole bindings that have been deleted since the backup, or have lost subjects (%d):\n", total)
	table := tabwriter.NewWriter(text, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "  NAMESPACE\tBINDING\tROLE\tSUBJECTS")
	for _, b := range notes.RoleBindings {
		subjects := plaintext.Escape(strings.Join(b.Subjects, ", "))
		fmt.Fprintf(table, "  %s\t%s\t%s\t%s\n", cmp.Or(b.Namespace, "-"), plaintext.Escape(b.Name), plaintext.Escape(b.Role), subjects)
	}
	_ = table.Flush() // a strings.Builder never fails
	if notes.OmittedRoleBindings > 0 {
		fmt.Fprintf(text, "  and %d more\n", notes.OmittedRoleBindings)
	}
	if restored {
		text.WriteString("These subjects get their access back, because you have passed --role-bindings.\n")
	} else {
		text.WriteString("These subjects do not get their access back. To give it to all of them, restore with --role-bindings.\n")
	}
}

func formatHeldJobs(text *strings.Builder, notes holtapi.RestoreNotes, flags string) {
	total := len(notes.Jobs) + notes.OmittedJobs
	if total == 0 {
		return
	}
	fmt.Fprintf(text, "\nJobs that are unfinished in the backup, and may have finished since (%d):\n", total)
	for _, job := range notes.Jobs {
		if job.LeftOut {
			fmt.Fprintf(text, "  %s/%s is left out, because it is a run of a CronJob.\n", job.Namespace, job.Name)
			continue
		}
		fmt.Fprintf(text, "  %s/%s is suspended. To run it after the restore:\n", job.Namespace, job.Name)
		fmt.Fprintf(text, "    kubectl patch job %s -n %s -p '{\"spec\":{\"suspend\":false}}'%s\n", job.Name, job.Namespace, flags)
	}
	if notes.OmittedJobs > 0 {
		fmt.Fprintf(text, "  and %d more; see kubectl get jobs -A after the restore\n", notes.OmittedJobs)
	}
}
