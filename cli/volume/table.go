package volume

import (
	"cmp"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"

	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
)

// PrintTable writes the rows as a table.
func PrintTable(out io.Writer, rows []Row) error {
	w := tabwriter.NewWriter(out, 0, 0, 3, ' ', 0)
	fmt.Fprintln(w, "NAMESPACE\tCLAIM\tCLASS\tNODES\tSIZE\tUSED\tPODS\tHEALTH\tNOTE")
	for _, r := range rows {
		used := "-"
		if r.UsedBytes != nil {
			used = fmt.Sprintf("%dMi", (*r.UsedBytes+1<<20-1)>>20)
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\n", cmp.Or(r.Namespace, "-"), cmp.Or(r.Claim, "("+r.Volume+")"), cmp.Or(r.Class, "-"),
			strings.Join(r.Nodes, ","), resource.NewQuantity(r.Bytes, resource.BinarySI), used, cmp.Or(strings.Join(r.Pods, ","), "-"), r.Health, r.Note)
	}
	return w.Flush()
}

// maxTrashSteps keeps a full trash from burying the steps for volumes that need attention.
const maxTrashSteps = 10

// NextSteps returns a line for each row that has a next step, but only for the first few in the trash.
func NextSteps(rows []Row) (lines []string) {
	trashed := 0
	for _, r := range rows {
		if r.Health == volumedata.Trashed {
			trashed++
		}
		if r.Next == "" || r.Health == volumedata.Trashed && trashed > maxTrashSteps {
			continue
		}
		subject := r.Namespace + "/" + r.Claim
		if r.Claim == "" {
			subject = r.Volume + " on " + strings.Join(r.Nodes, " and ")
		}
		lines = append(lines, subject+": "+nextStep(r.Next, r.Command))
	}
	if more := trashed - maxTrashSteps; more > 0 {
		lines = append(lines, fmt.Sprintf("%d more in the trash: bring them back in the same way; -o json has each command", more))
	}
	return lines
}

func nextStep(next, command string) string {
	if command == "" {
		return next
	}
	return next + "\n    " + command
}
