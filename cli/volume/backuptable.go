package volume

import (
	"fmt"
	"io"
	"slices"
	"strconv"
	"text/tabwriter"
	"time"

	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/holtapi"
)

// stateDeleted is shown for a claim that has backups, but no longer exists.
const stateDeleted = "Deleted"

// PrintProtection writes one row for each claim.
func PrintProtection(out io.Writer, claims []holtapi.BackedUpClaim, now time.Time) error {
	w := tabwriter.NewWriter(out, 0, 0, 3, ' ', 0)
	fmt.Fprintln(w, "NAMESPACE\tCLAIM\tSTATE\tLAST BACKUP\tSIZE\tLAST CHECK\tBACKUPS")
	for _, claim := range claims {
		state := stateDeleted
		var lastGood, verified time.Time
		size := "-"
		if len(claim.Backups) > 0 {
			size = formatBytes(claim.Backups[0].Bytes)
			lastGood = claim.Backups[0].Taken
			verified = claim.Backups[0].Verified
		}
		if p := claim.Protection; p != nil {
			state = describeState(*p)
			if p.State != volumebackup.Restoring {
				lastGood = p.LastGood
				verified = p.Verified
			}
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%s\t%d\n", claim.Namespace, claim.Name, state, formatAge(lastGood, now), size,
			formatAge(verified, now), len(claim.Backups))
	}
	return w.Flush()
}

func describeState(p volumebackup.Protection) string {
	if p.State == volumebackup.Restoring && p.TotalBytes > 0 {
		return fmt.Sprintf("%s (%.0f%%)", p.State, 100*float64(p.RestoredBytes)/float64(p.TotalBytes))
	}
	return string(p.State)
}

// PrintBackups writes one row for each backup of the claims.
func PrintBackups(out io.Writer, claims []holtapi.BackedUpClaim, now time.Time) error {
	w := tabwriter.NewWriter(out, 0, 0, 3, ' ', 0)
	fmt.Fprintln(w, "CLAIM\tBACKUP\tTAKEN\tFILES\tSIZE\tSENT\tPAUSE\tVERIFIED\tVOLUME")
	spansNamespaces := slices.ContainsFunc(claims, func(claim holtapi.BackedUpClaim) bool { return claim.Namespace != claims[0].Namespace })
	for _, claim := range claims {
		name := claim.Name
		if spansNamespaces {
			name = claim.Namespace + "/" + name
		}
		for _, b := range claim.Backups {
			files := strconv.FormatInt(b.Files, 10)
			pause := fmt.Sprintf("%.2fs", b.Pause.Seconds())
			if b.Dump {
				files = "dump"
			}
			if b.Pause.Duration == 0 {
				pause = "-"
			}
			verified := formatAge(b.Verified, now)
			if b.Damaged {
				verified = "DAMAGED"
			}
			fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\n", name, b.ID, formatTime(b.Taken), files, formatBytes(b.Bytes),
				formatBytes(b.SentBytes), pause, verified, b.Volume)
		}
	}
	return w.Flush()
}

// BackupNotes returns a line for each thing that needs explaining about the claims.
func BackupNotes(claims []holtapi.BackedUpClaim) (lines []string) {
	keysProblem := "" // it concerns the whole cluster, so it appears once
	for _, claim := range claims {
		subject := claim.Namespace + "/" + claim.Name + ": "
		if at := slices.IndexFunc(claim.Backups, isFromOtherNamespace); at >= 0 {
			lines = append(lines, subject+"the backups of volume "+claim.Backups[at].Volume+" are from another namespace with the same name")
		}
		p := claim.Protection
		if p == nil {
			continue
		}
		if p.State == volumebackup.Waiting && !p.LastGood.IsZero() {
			keysProblem = p.Reason
		} else if p.Reason != "" {
			lines = append(lines, subject+p.Reason)
		}
		if claim.Output != "" {
			lines = append(lines, subject+"the output was: "+claim.Output)
		}
		if p.Warning != "" {
			lines = append(lines, subject+p.Warning)
		}
	}
	if keysProblem != "" {
		lines = append(lines, "No PVC is Protected, because "+keysProblem)
	}
	return lines
}

// isFromOtherNamespace goes by the grant, which only such a backup needs.
func isFromOtherNamespace(backup holtapi.VolumeBackup) bool { return backup.Grant != "" }

// formatTime uses the local zone and a form that --at accepts.
func formatTime(t time.Time) string { return t.Local().Format(time.DateTime) }

func formatAge(t, now time.Time) string {
	if t.IsZero() {
		return "-"
	}
	return duration.HumanDuration(max(now.Sub(t), 0)) + " ago"
}

// formatCount adds a noun with a regular plural to a number.
func formatCount(count int64, noun string) string {
	if count == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", count, noun)
}

func formatBytes(bytes int64) string {
	switch {
	case bytes < 1<<20:
		return fmt.Sprintf("%dKi", (bytes+1<<10-1)>>10)
	case bytes < 1<<30:
		return fmt.Sprintf("%.1fMi", float64(bytes)/(1<<20))
	}
	return fmt.Sprintf("%.1fGi", float64(bytes)/(1<<30))
}
