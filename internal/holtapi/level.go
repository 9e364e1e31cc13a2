package holtapi

import (
	"slices"
	"strings"
)

// Level says how well something works. holt status, holt why, holt deploy, the console and the alerts all use these words.
type Level string

// The levels, from the most harmful to the least.
const (
	// LevelDown means that it does not serve at all.
	LevelDown Level = "down"
	// LevelFailed means that work with an end, such as a Job or a backup, has not succeeded.
	LevelFailed Level = "failed"
	// LevelDegraded means that it works only in part, or only some of the time.
	LevelDegraded Level = "degraded"
	// LevelAtRisk means that it works now, but may soon stop working.
	LevelAtRisk Level = "at-risk"
	// LevelProgressing means that it is starting or changing normally.
	LevelProgressing Level = "progressing"
	// LevelHealthy means that Holt sees no problem.
	LevelHealthy Level = "healthy"
	// LevelAsleep means that it has stopped its pods, and starts them for the next client.
	LevelAsleep Level = "asleep"
	// LevelFinished means that it is a Compose service whose pods have all exited with 0.
	LevelFinished Level = "finished"
	// LevelIdle means that it needs no pods at the moment.
	LevelIdle Level = "idle"
)

var levels = []Level{LevelDown, LevelFailed, LevelDegraded, LevelAtRisk, LevelProgressing, LevelHealthy, LevelAsleep, LevelFinished, LevelIdle}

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
