package notify

import (
	"fmt"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/plaintext"
)

const (
	maxTitle = 150
	// maxNamedAffected bounds the affected objects that the text names.
	maxNamedAffected = 8
	// maxBriefLine bounds an alert in a digest that has no room for whole alerts, in characters.
	maxBriefLine = 200
	timeLayout   = "2006-01-02 15:04 MST"
)

// title returns a single line such as "[prod] node/agent-1 is down".
func title(m holtapi.AlertMessage) string {
	var summary string
	switch {
	case m.Test:
		summary = "Test message from Holt"
	case len(m.Alerts) == 1:
		summary = headline(m.Alerts[0], m.Server)
	default:
		summary = tally(m.Alerts)
	}
	return plaintext.ShortLine("["+m.Cluster+"] "+summary, maxTitle)
}

func tally(alerts []holtapi.Alert) string {
	counts := map[holtapi.AlertState]int{}
	for _, alert := range alerts {
		counts[alert.State]++
	}
	var parts []string
	switch problems := counts[holtapi.AlertFiring] + counts[holtapi.AlertWorse]; {
	case problems == 1:
		parts = append(parts, "1 problem")
	case problems > 1:
		parts = append(parts, fmt.Sprintf("%d problems", problems))
	}
	for _, state := range []holtapi.AlertState{holtapi.AlertImproved, holtapi.AlertResolved} {
		if counts[state] > 0 {
			parts = append(parts, fmt.Sprintf("%d %s", counts[state], state))
		}
	}
	return strings.Join(parts, ", ")
}

// isAspect reports whether the alert is about one aspect of its object, such as a server's backups. Its level then says nothing
// about the object as a whole. A report gives such problems an ID with a topic after a "#".
func isAspect(alert holtapi.Alert) bool { return strings.Contains(alert.ID, "#") }

// headline sums up an alert that the server sends.
func headline(alert holtapi.Alert, server string) string {
	name := objectName(alert.Object, alert.Namespace)
	switch {
	// A server that is cut off cannot know whether the others have a quorum, so it only speaks for itself.
	case alert.ID == holtapi.QuorumAlertID && alert.State == holtapi.AlertResolved:
		return "Resolved: " + server + " has a quorum again"
	case alert.ID == holtapi.QuorumAlertID:
		return "Quorum lost, as seen from " + server
	case isAspect(alert):
		prefixes := map[holtapi.AlertState]string{holtapi.AlertWorse: "Worse: ", holtapi.AlertImproved: "Improved: ", holtapi.AlertResolved: "Resolved: "}
		return prefixes[alert.State] + plaintext.ShortLine(name+": "+alert.Reason, maxTitle)
	case alert.State == holtapi.AlertResolved:
		return "Resolved: " + name
	case alert.State == holtapi.AlertImproved:
		return name + " works again, but is still at risk"
	case alert.Level == holtapi.LevelFailed:
		return name + " has failed"
	case alert.State == holtapi.AlertWorse:
		return name + " is now " + alert.Level.Words()
	}
	return name + " is " + alert.Level.Words()
}

func objectName(object, namespace string) string {
	if namespace == "" {
		return object
	}
	return object + " in " + namespace
}

// describe returns the lines below an alert's headline.
func describe(alert holtapi.Alert) []string {
	if alert.State == holtapi.AlertResolved {
		lines := []string{"The problem was: " + alert.Reason, describeEnd(alert)}
		if alert.Missed {
			lines = append(lines, "Holt could not deliver the alert at the time.")
		}
		if alert.Missed && alert.ID == holtapi.QuorumAlertID {
			lines = append(lines, "If only this server was cut off, the others may have kept their quorum.")
		}
		return lines
	}
	lines := []string{"Problem: " + alert.Reason}
	if alert.Output != "" {
		lines = append(lines, "Output: "+alert.Output)
	}
	if alert.AffectedCount > 0 {
		lines = append(lines, describeAffected(alert))
	}
	if alert.Next != "" {
		lines = append(lines, "Next step: "+alert.Next)
	}
	if alert.Command != "" {
		lines = append(lines, "Run: "+alert.Command)
	}
	lines = append(lines, "Since: "+formatTime(alert.Since))
	for _, change := range alert.Changes {
		line := "Changed before: " + change.Object + " at " + formatTime(change.Time)
		if change.User != "" {
			line += " by " + change.User
		}
		if change.Summary != "" {
			line += ": " + change.Summary
		}
		lines = append(lines, line)
	}
	if alert.Log != nil && len(alert.Log.Lines) > 0 {
		lines = append(lines, "Log of container "+alert.Log.Container+" in pod "+alert.Log.Pod+":")
		for _, line := range alert.Log.Lines {
			lines = append(lines, "| "+line)
		}
	}
	return lines
}

func describeEnd(alert holtapi.Alert) string {
	if alert.Until.IsZero() {
		return "It began at " + formatTime(alert.Since) + ", and was over by " + formatTime(alert.OverBy) + "."
	}
	lasted := duration.HumanDuration(max(alert.Until.Sub(alert.Since), 0))
	return "It lasted " + lasted + " and ended at " + formatTime(alert.Until) + "."
}

func describeAffected(alert holtapi.Alert) string {
	var names []string
	for _, affected := range alert.Affected[:min(len(alert.Affected), maxNamedAffected)] {
		names = append(names, objectName(affected.Object, affected.Namespace)+" ("+affected.Level.Words()+")")
	}
	if rest := alert.AffectedCount - len(names); rest > 0 {
		names = append(names, fmt.Sprintf("and %d more", rest))
	}
	return fmt.Sprintf("Affected (%d): %s", alert.AffectedCount, strings.Join(names, ", "))
}

func formatTime(t time.Time) string { return t.UTC().Format(timeLayout) }

// body returns the text below the title, in at most limit bytes. It passes every line through escape. If the alerts do not
// fit, the first ones appear in full, the next ones as single lines, and the rest are counted.
func body(m holtapi.AlertMessage, limit int, escape func(string) string) string {
	block := func(lines ...string) string {
		var text strings.Builder
		for _, line := range lines {
			text.WriteString(escape(plaintext.OneLine(line)) + "\n")
		}
		return text.String()
	}
	footer := "\n" + strings.TrimSuffix(block("Sent by server "+m.Server+" of the Holt cluster "+m.Cluster+"."), "\n")
	limit -= len(footer)
	switch {
	case m.Test:
		return block("This receiver works. Holt will send a message when a problem lasts, and another when it is resolved.") + footer
	case len(m.Alerts) == 1:
		return plaintext.Clip(strings.TrimSuffix(block(describe(m.Alerts[0])...), "\n"), limit-1, "…") + "\n" + footer
	}
	const remainder = "… and %d more. Run holt status to see all problems.\n"
	limit -= len(fmt.Sprintf(remainder, len(m.Alerts)))
	var text strings.Builder
	inFull := true
	for i, alert := range m.Alerts {
		summary := headline(alert, m.Server)
		full := block(append([]string{summary}, describe(alert)...)...) + "\n"
		// Whole alerts may take all the room only if no others follow.
		roomForFull := limit
		if i < len(m.Alerts)-1 {
			roomForFull = limit * 2 / 3
		}
		inFull = inFull && text.Len()+len(full) <= roomForFull
		entry := full
		if !inFull {
			if !isAspect(alert) { // otherwise the headline has the reason already
				summary += ": " + alert.Reason
			}
			entry = block(plaintext.ShortLine(summary, maxBriefLine))
		}
		if text.Len()+len(entry) > limit {
			fmt.Fprintf(&text, remainder, len(m.Alerts)-i)
			break
		}
		text.WriteString(entry)
	}
	return strings.TrimRight(text.String(), "\n") + "\n" + footer
}

// titleAndBody is the whole text, for the services that have no separate title.
func titleAndBody(m holtapi.AlertMessage, limit int, escape func(string) string) string {
	head := escape(title(m)) + "\n\n"
	return head + body(m, limit-len(head), escape)
}

func unescaped(text string) string { return text }
