package holtapi

import (
	"time"
)

// PathChanges answers a GET with a HistoryPage. docs/operate/history.md lists the parameters.
const PathChanges = "/holt/v1/history/changes"

// TextHistory is part of every 403 and 404 response from PathChanges. The command of v0.4.0 takes such a response without
// this phrase to mean that the server lacks the route.
const TextHistory = "the history"

// MaxHistoryPage is the largest number of changes in a HistoryPage.
const MaxHistoryPage = 2000

// HistoryPage is the answer to a query. The newest change is first.
type HistoryPage struct {
	Begins  time.Time    `json:"begins"`
	Changes []Change     `json:"changes"`
	More    bool         `json:"more,omitempty"`
	Gaps    []HistoryGap `json:"gaps,omitempty"`
}

// HistoryGap is a time in which this server's history may lack changes.
type HistoryGap struct {
	From      time.Time `json:"from"`
	Until     time.Time `json:"until"`
	Namespace string    `json:"namespace,omitempty"`
	// Types is empty if the gap concerns all types.
	Types  []ChangeType `json:"types,omitempty"`
	Reason string       `json:"reason"`
}

// Change is one entry of the history. The change of an Event names the Event's object.
//
// User is the authenticated user who made the change. Author is the field manager, which the client chooses and which
// usually names its tool, or else the component that reported an Event. Either may be empty.
type Change struct {
	ID        string         `json:"id"`
	Time      time.Time      `json:"time"`
	Type      ChangeType     `json:"type"`
	Severity  ChangeSeverity `json:"severity,omitempty"`
	Resource  string         `json:"resource"`
	Kind      string         `json:"kind"`
	Namespace string         `json:"namespace,omitempty"`
	Name      string         `json:"name"`
	App       string         `json:"app,omitempty"`
	Node      string         `json:"node,omitempty"`
	Author    string         `json:"author,omitempty"`
	User      string         `json:"user,omitempty"`
	Summary   string         `json:"summary"`
	Fields    []ChangedField `json:"fields,omitempty"`
}

// ChangeType says what happened.
type ChangeType string

// The types. ChangeRestart is the unexpected exit of a container, and ChangePod any other transition of a pod.
const (
	ChangeCreated   ChangeType = "created"
	ChangeEdited    ChangeType = "edited"
	ChangeDeleted   ChangeType = "deleted"
	ChangeRollout   ChangeType = "rollout"
	ChangeScaled    ChangeType = "scaled"
	ChangeRestart   ChangeType = "restart"
	ChangeUnhealthy ChangeType = "unhealthy"
	ChangeHealthy   ChangeType = "healthy"
	ChangePod       ChangeType = "pod"
	ChangeEvent     ChangeType = "event"
)

// ChangeSeverity is empty for an ordinary change.
type ChangeSeverity string

// The severities.
const (
	ChangeError   ChangeSeverity = "error"
	ChangeWarning ChangeSeverity = "warning"
)
