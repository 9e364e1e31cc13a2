package clusterstatus

import (
	"cmp"
	"fmt"
	"strings"
	"text/tabwriter"
	"time"

	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/plaintext"
)

const (
	// screenClaims bounds the rows of each table, unless the user asks for all.
	screenClaims = 5
	// tableIndent aligns a table with the texts of the summary's rows.
	tableIndent = "                "
)

// writeVolumeBackups writes nothing for a cluster that has no volume to back up.
func writeVolumeBackups(b *strings.Builder, r *holtapi.Overview, all bool) {
	backups := r.VolumeBackups
	if !backups.Enabled {
		if backups.NotBackedUp > 0 {
			writeRow(b, "Volume backups", "off for "+countClaims(backups.NotBackedUp)+"; to turn them on, start the servers with --backup-to")
		}
		return
	}

	var counts []string
	listable := 0
	for _, state := range volumebackup.States {
		n := backups.States[state]
		if n > 0 {
			counts = append(counts, fmt.Sprint(n, " ", state))
		}
		if state != volumebackup.Excluded {
			listable += n
		}
	}
	interval := duration.HumanDuration(time.Duration(backups.IntervalSeconds) * time.Second)
	writeRow(b, "Volume backups", fmt.Sprintf("%s; every %s to %s", cmp.Or(strings.Join(counts, ", "), "no PVC to back up"), interval, backups.Location))

	var rows []string
	for _, c := range shownClaims(backups.Claims, all) {
		state := string(c.State)
		if c.Warning != "" {
			state += " (warning)"
		}
		rows = append(rows, fmt.Sprintf("%s/%s\t%s\t%s\t%s", c.Namespace, c.Name, state, age(c.LastGood, r.Time), age(c.Verified, r.Time)))
	}
	writeTable(b, "PVC\tSTATE\tLAST GOOD BACKUP\tLAST CHECK", rows)
	if more := listable - len(rows); more > 0 {
		fmt.Fprintf(b, "%sand %d more; see holt volume backups -A\n", tableIndent, more)
	}
}

func writeRestores(b *strings.Builder, restores holtapi.RestoreSummary, all bool) {
	if restores.Count == 0 {
		return
	}
	text := countClaims(restores.Count) + " left"
	if progress := holtapi.RestoreProgress(restores.RestoredBytes, restores.TotalBytes); progress != "" {
		text += "; " + progress + " restored"
	}
	writeRow(b, "Restores", text)

	width := screenReason
	if all {
		width = holtapi.MaxDiagnosisText
	}
	var rows []string
	previousReason := ""
	for _, c := range shownClaims(restores.Claims, all) {
		state := plaintext.ShortLine(c.Reason, width)
		switch c.Reason {
		case "":
			state = "in progress"
		case previousReason:
			state = "the same as above"
		}
		previousReason = c.Reason
		progress := cmp.Or(holtapi.RestoreProgress(c.RestoredBytes, c.TotalBytes), "-")
		rows = append(rows, fmt.Sprintf("%s/%s\t%s\t%s", c.Namespace, c.Name, progress, state))
	}
	writeTable(b, "PVC\tRESTORED\tSTATE", rows)
	switch more := restores.Count - len(rows); {
	case more > 0 && all:
		fmt.Fprintf(b, "%sand %d more\n", tableIndent, more)
	case more > 0:
		fmt.Fprintf(b, "%sand %d more; to see them, run: holt status --all\n", tableIndent, more)
	}
}

func shownClaims(claims []holtapi.ClaimBackup, all bool) []holtapi.ClaimBackup {
	if all {
		return claims
	}
	return claims[:min(len(claims), screenClaims)]
}

// writeTable aligns the cells, which are separated by tabs. It writes nothing if there are no rows.
func writeTable(b *strings.Builder, header string, rows []string) {
	if len(rows) == 0 {
		return
	}
	table := tabwriter.NewWriter(b, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, tableIndent+header)
	for _, row := range rows {
		fmt.Fprintln(table, tableIndent+row)
	}
	_ = table.Flush() // a strings.Builder never fails
}

func countClaims(n int) string {
	if n == 1 {
		return "1 PVC"
	}
	return fmt.Sprintf("%d PVCs", n)
}

func age(t, now time.Time) string {
	if t.IsZero() {
		return "never"
	}
	return duration.HumanDuration(max(0, now.Sub(t))) + " ago"
}
