package holtapi

import (
	"time"
)

// AlertMessage is one notification. A plain webhook receives it as JSON, and the other receivers get it as text.
type AlertMessage struct {
	Cluster string `json:"cluster"`
	// Server is the server that sends the message.
	Server string    `json:"server"`
	Time   time.Time `json:"time"`
	// Test is set in the message of holt alerts test, which has no alerts.
	Test bool `json:"test,omitempty"`
	// Title and Text are the message as people read it.
	Title string `json:"title"`
	Text  string `json:"message"`
	// Alerts lists new and worse problems first, sorted by harm.
	Alerts []Alert `json:"alerts"`
	// Omitted counts the alerts that did not fit.
	Omitted int `json:"omitted,omitempty"`
}

// AlertState says what has happened to a problem.
type AlertState string

// The states of an Alert.
const (
	// AlertFiring is a new problem.
	AlertFiring AlertState = "firing"
	// AlertWorse is a problem that was sent before, at a less harmful level.
	AlertWorse AlertState = "worse"
	// AlertImproved is a problem that was sent before, and is now only a risk.
	AlertImproved AlertState = "improved"
	// AlertResolved is a problem that has ended.
	AlertResolved AlertState = "resolved"
)

// Alert is the news about one problem. The fields without a comment are those of holtapi.Problem. A resolved alert has
// the level and the beginning of the reason that were last sent.
type Alert struct {
	ID        string     `json:"id"`
	State     AlertState `json:"state"`
	Level     Level      `json:"level"`
	Object    string     `json:"object"`
	Namespace string     `json:"namespace,omitempty"`
	Reason    string     `json:"reason"`
	Next      string     `json:"next,omitempty"`
	Command   string     `json:"command,omitempty"`
	// Since is when the problem began, or else when Holt first saw it. Until is when a resolved problem ended.
	Since time.Time `json:"since"`
	Until time.Time `json:"until,omitzero"`
	// OverBy replaces Until if the sender did not see the problem end, for example because another server was the leader then.
	OverBy time.Time `json:"overBy,omitzero"`
	// Missed marks a resolved problem whose first message could not be delivered.
	Missed bool `json:"missed,omitempty"`
	// AffectedCount counts the objects that have problems because of this one. Affected lists the first of them.
	AffectedCount int              `json:"affectedCount,omitempty"`
	Affected      []AffectedObject `json:"affected,omitempty"`
	// The summaries of Changes, Log and Output are only for receivers that ask for details.
	Changes []RecentChange `json:"changes,omitempty"`
	Log     *LogExcerpt    `json:"log,omitempty"`
	// Output is what a program has printed, such as a termination message, or the output of a probe or a backup command.
	Output string `json:"output,omitempty"`
	// Observed is that of the problem. It is for the sender's own record.
	Observed bool `json:"-"`
}

// AffectedObject is an object whose problem is explained by another problem.
type AffectedObject struct {
	Object    string `json:"object"`
	Namespace string `json:"namespace,omitempty"`
	Level     Level  `json:"level"`
}

// QuorumAlertID is the ID of the alert about a lost quorum.
const QuorumAlertID = "cluster/quorum"
