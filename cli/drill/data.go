package drill

import (
	"fmt"
	"io"
	"time"

	"github.com/holt-project/holt/server/backup/recovery"
)

// AddData adds the checks of volumes and images to the report.
func (r *Report) AddData(data recovery.CheckedData) {
	r.Volumes = data.Volumes
	r.History = data.History
	r.Images = data.Images
	var problems []string
	for _, volume := range data.Volumes {
		if volume.Problem != "" {
			problems = append(problems, fmt.Sprintf("PVC %s/%s: %s", volume.Namespace, volume.Claim, volume.Problem))
		}
	}
	if data.Images != nil && data.Images.Problem != "" {
		problems = append(problems, data.Images.Problem)
	}
	problems = append(problems, data.Problems...)
	r.Problems = append(r.Problems, problems...)
	r.dataProblems = len(problems)
}

// OnlyDataFailed reports whether the drill has problems, and all of them are with volumes or images.
func (r *Report) OnlyDataFailed() bool {
	return r.dataProblems > 0 && r.dataProblems == len(r.Problems)
}

// AddUnreadableState fails a drill that had to pass over a newer backup of the state.
func (r *Report) AddUnreadableState() {
	r.Problems = append(r.Problems, "the newest backup of the state cannot be read, so a recovery would use an older one; "+
		"if a key is missing, get a new file with holt keys export --new-recovery-key")
	r.dataProblems++
}

// printVolumes writes a table, whose columns are separated by tabs.
func (r *Report) printVolumes(w io.Writer) {
	if r.Volumes == nil {
		return
	}
	if len(r.Volumes) == 0 {
		fmt.Fprintln(w, "\nThe backup has no PVCs.")
		return
	}
	fmt.Fprintln(w, "\nNAMESPACE\tPVC\tBACKUP\tFILES\tSIZE\tRESULT")
	for _, v := range r.Volumes {
		backup := "none\t-\t-"
		if !v.Taken.IsZero() {
			backup = fmt.Sprintf("%s\t%d\t%s", v.Taken.Local().Format(time.RFC3339), v.Files, formatBytes(v.Bytes))
		}
		result := "intact"
		switch {
		case v.Problem != "":
			result = "failed"
		case v.Note != "":
			result = "skipped: " + v.Note
		case v.Dump:
			result = "intact (the output of a backup command)"
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\n", v.Namespace, v.Claim, backup, result)
	}
}

func (r *Report) printHistory(w io.Writer) {
	if r.History == nil {
		return
	}
	fmt.Fprintf(w, "%d of %d backups of volumes are intact, and %d of %d recovery points are complete and intact.\n",
		r.History.IntactBackups, r.History.Backups, r.History.IntactPoints, r.History.Points)
	for _, warning := range r.History.Warnings {
		fmt.Fprintln(w, "Warning:", warning)
	}
}

func formatBytes(bytes int64) string { return fmt.Sprintf("%.1f MB", float64(bytes)/1e6) }
