package clusterstatus

import (
	"fmt"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/holt-project/holt/cli/display"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/plaintext"
)

// These limits keep the report to about one screen, apart from the tables of backups and restores.
const (
	screenProblems = 6
	screenReason   = 240
	screenLogLines = 3
	// If there are more than detailedProblems, only the first one is shown with its evidence and its next step.
	detailedProblems = 3
	indent           = "         "
)

// Text formats the report. Unless all is set, it shows only the first few problems and PVCs, and shortens long reasons.
func Text(r *holtapi.Overview, all bool) string {
	var b strings.Builder
	problems := r.Problems
	width := holtapi.MaxDiagnosisText
	if !all {
		problems = problems[:min(len(problems), screenProblems)]
		width = screenReason
	}
	for i, p := range problems {
		level := p.Level
		if p.Advisory {
			level = "advisory"
		}
		fmt.Fprintf(&b, "%-8s %s: %s\n", strings.ToUpper(string(p.Severity)), display.Subject(p.Object, p.Namespace, level), plaintext.ShortLine(p.Reason, width))
		hasRoom := len(r.Problems) <= detailedProblems || i == 0
		if all || hasRoom && p.NeedsAttention() {
			writeDetails(&b, p, r.Time)
		}
		fmt.Fprintf(&b, "%s$ %s\n", indent, p.Command)
	}
	switch more := r.Errors + r.Warnings - len(problems); {
	case len(problems) == 0 && r.Namespace != "":
		fmt.Fprintf(&b, "No problems found in %s.\n", r.Namespace)
	case len(problems) == 0:
		b.WriteString("The cluster is healthy.\n")
	case more > 0 && all:
		fmt.Fprintf(&b, "and %d more\n", more)
	case more > 0:
		fmt.Fprintf(&b, "and %d more; to see them, run: %s\n", more, holtapi.InNamespace("holt status --all", r.Namespace))
	}
	b.WriteString("\n")
	writeSummary(&b, r, all)
	return b.String()
}

// writeDetails writes the evidence and the next step of a problem.
func writeDetails(b *strings.Builder, p holtapi.Problem, now time.Time) {
	b.WriteString(display.LogLines(p.Log, indent, screenLogLines))
	for _, change := range p.Changes {
		b.WriteString(indent + display.Change(change, now) + "\n")
	}
	if p.Next != "" {
		b.WriteString(indent + "Next: " + p.Next + "\n")
	}
}

func writeRow(b *strings.Builder, name, text string) { fmt.Fprintf(b, "%-15s %s\n", name, text) }

func writeSummary(b *strings.Builder, r *holtapi.Overview, all bool) {
	row := func(name, text string) { writeRow(b, name, text) }
	count := func(name string, c holtapi.HealthCount, text string) {
		if c.Total > 0 {
			row(name, fmt.Sprintf("%d/%d %s", c.Healthy, c.Total, text))
		}
	}
	var servers []string
	for _, s := range r.Servers {
		switch {
		case !s.Alive:
			servers = append(servers, s.Name+" (not responding)")
		case s.Name == r.Leader:
			servers = append(servers, s.Name+" (leader)")
		default:
			servers = append(servers, fmt.Sprintf("%s (lag %d)", s.Name, s.Lag))
		}
	}
	if r.Namespace == "" {
		row("Servers", strings.Join(servers, ", "))
	}
	count("Nodes", r.Nodes, fmt.Sprintf("ready; requested: cpu %d%%, memory %d%%, pods %d%%", r.Requested["cpu"], r.Requested["memory"], r.Requested["pods"]))
	workloadState := "healthy"
	if r.Asleep > 0 {
		workloadState += fmt.Sprintf("; %d asleep", r.Asleep)
	}
	if r.Finished > 0 {
		workloadState += fmt.Sprintf("; %d finished", r.Finished)
	}
	count("Workloads", r.Workloads, workloadState)
	count("Pods", r.Pods, "ready")
	if r.Volumes.Health != nil {
		row("Volumes", volumesText(r.Volumes))
	}
	if r.Trash.Volumes > 0 {
		row("Volume trash", fmt.Sprintf("%d deleted, %s in total; see holt volume trash", r.Trash.Volumes, holtapi.FormatSize(r.Trash.Bytes)))
	}
	count("Load balancers", r.LoadBalancers, "ready")
	count("Sites", r.Sites, "served")
	count("API extensions", r.Extensions, "reachable")
	valid := "valid"
	backup := "no scheduled backup found"
	versions := "servers: " + holtapi.Tally(holtapi.ServerVersions(r.Servers))
	source := ""
	if !r.NextExpiry.IsZero() {
		valid += "; the next expires in " + duration.HumanDuration(r.NextExpiry.Sub(r.Time))
	}
	if !r.LastBackup.IsZero() {
		backup = age(r.LastBackup, r.Time)
	}
	if len(r.NodeVersions) > 0 {
		versions += "; nodes: " + holtapi.Tally(r.NodeVersions)
	}
	if r.Leader == "" {
		source = "; its state may be out of date"
	}
	count("Certificates", r.Certificates, valid)
	if r.Namespace == "" {
		row("Last backup", backup)
		writeVolumeBackups(b, r, all)
		writeRestores(b, r.Restores, all)
		row("Versions", versions)
	}
	if len(r.Forbidden) > 0 {
		row("Not checked", strings.Join(r.Forbidden, ", ")+", which you are not allowed to list")
	}
	row("Reported by", r.Server+" at "+r.Time.UTC().Format(time.DateTime)+" UTC"+source)
}

func volumesText(v holtapi.VolumeSummary) string {
	var counts []string
	for _, h := range []copies.Health{copies.Healthy, copies.Degraded, copies.Unavailable, volumedata.Unknown, volumebackup.RestoringHealth} {
		if v.Health[h] > 0 {
			counts = append(counts, fmt.Sprint(v.Health[h], " ", h))
		}
	}
	return fmt.Sprintf("%s (not counting local ones); %s in total, %s used on mounted volumes", strings.Join(counts, ", "), holtapi.FormatSize(v.Bytes), holtapi.FormatSize(v.UsedBytes))
}
