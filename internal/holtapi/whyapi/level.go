package whyapi

import (
	"slices"
	"strings"
)

// Level says how well something works. holt status, holt why, holt deploy, the console and the alerts all use these words.
type Level string

// The levels, from the most harmful to the least.
const (
	// Down means that it does not serve at all.
	Down Level = "down"
	// Failed means that work with an end, such as a Job or a backup, has not succeeded.
	Failed Level = "failed"
	// Degraded means that it works only in part, or only some of the time.
	Degraded Level = "degraded"
	// AtRisk means that it works now, but may soon stop working.
	AtRisk Level = "at-risk"
	// Progressing means that it is starting or changing normally.
	Progressing Level = "progressing"
	// Healthy means that Holt sees no problem.
	Healthy Level = "healthy"
	// Asleep means that it has stopped its pods, and starts them for the next client.
	Asleep Level = "asleep"
	// Idle means that it needs no pods at the moment.
	Idle Level = "idle"
)

var levels = []Level{Down, Failed, Degraded, AtRisk, Progressing, Healthy, Asleep, Idle}

// Rank sorts levels by harm, with 0 for the most harmful. An unknown level, such as that of a newer release, comes last.
func (l Level) Rank() int {
	if i := slices.Index(levels, l); i >= 0 {
		return i
	}
	return len(levels)
}

// Worse returns the more harmful of the two levels.
func (l Level) Worse(other Level) Level {
	if other.Rank() < l.Rank() {
		return other
	}
	return l
}

// Words returns the level as people read it.
func (l Level) Words() string { return strings.ReplaceAll(string(l), "-", " ") }
