package holtapi

import "time"

const (
	// PathAlerts returns the AlertSettings for a GET. The routes below it take a POST.
	PathAlerts = "/holt/v1/alerts"
	// PathAlertsAdd takes an AddReceiver, and returns the new AlertReceiver.
	PathAlertsAdd = PathAlerts + "/add"
	// PathAlertsRemove takes a ReceiverSelection, and returns the removed AlertReceiver.
	PathAlertsRemove = PathAlerts + "/remove"
	// PathAlertsTest takes a ReceiverSelection, and returns a list of ReceiverTestResult.
	PathAlertsTest = PathAlerts + "/test"
	// PathAlertsSilence takes a SetSilence, and returns the AlertSettings.
	PathAlertsSilence = PathAlerts + "/silence"
	// PathAlertsUnsilence takes an Unsilence, and returns the AlertSettings.
	PathAlertsUnsilence = PathAlerts + "/unsilence"
	// PathAlertsHeartbeat takes a SetHeartbeat, and returns the AlertSettings.
	PathAlertsHeartbeat = PathAlerts + "/heartbeat"
)

// HeartbeatName stands for the heartbeat wherever the name of a receiver is expected.
const HeartbeatName = "heartbeat"

// AlertSettings are the receivers, the heartbeat and the silences of a cluster.
type AlertSettings struct {
	// Cluster is the cluster's name in messages.
	Cluster   string          `json:"cluster"`
	Receivers []AlertReceiver `json:"receivers"`
	Heartbeat *AlertReceiver  `json:"heartbeat,omitempty"`
	Silences  []Silence       `json:"silences"`
}

// AlertReceiver describes where alerts go, without revealing the URL.
type AlertReceiver struct {
	Name string `json:"name"`
	Kind string `json:"kind"`
	// Host is the end of the URL's hostname, such as *.slack.com, because some services put the secret into a subdomain.
	Host string `json:"host"`
	// Namespaces is empty if the receiver gets all problems.
	Namespaces []string `json:"namespaces,omitempty"`
	Details    bool     `json:"details,omitempty"`
	// Open counts the problems that have been sent and are not resolved yet.
	Open int `json:"open"`
	// Error is why the latest attempt failed, and FailingSince is the time of the first of these failures. A new leader
	// knows neither.
	Error        string    `json:"error,omitempty"`
	FailingSince time.Time `json:"failingSince,omitzero"`
	// Untried is set if the leader has not had anything to send to the receiver yet.
	Untried bool `json:"untried,omitempty"`
}

// Silence holds back the messages about one namespace, or all messages if Namespace is empty.
type Silence struct {
	Namespace string    `json:"namespace,omitempty"`
	Until     time.Time `json:"until"`
}

// AddReceiver adds a receiver.
type AddReceiver struct {
	URL string `json:"url"`
	// Name defaults to the kind of the receiver.
	Name       string   `json:"name,omitempty"`
	Namespaces []string `json:"namespaces,omitempty"`
	// Details allows log lines, termination messages and changed values in this receiver's messages.
	Details bool `json:"details,omitempty"`
	// Cluster, unless it is empty, changes the cluster's name for all receivers.
	Cluster string `json:"cluster,omitempty"`
}

// ReceiverSelection names a receiver. For a test, an empty name selects all receivers and the heartbeat.
type ReceiverSelection struct {
	Name string `json:"name,omitempty"`
}

// ReceiverTestResult is the outcome of one test message. Error is empty if the receiver accepted it.
type ReceiverTestResult struct {
	Name  string `json:"name"`
	Error string `json:"error,omitempty"`
}

// SetSilence starts or replaces the silence of each namespace. Without namespaces, it silences everything.
type SetSilence struct {
	Namespaces []string `json:"namespaces,omitempty"`
	Seconds    int64    `json:"seconds"`
}

// Unsilence ends the silences of the namespaces. Without namespaces, it ends all silences.
type Unsilence struct {
	Namespaces []string `json:"namespaces,omitempty"`
}

// SetHeartbeat sets the heartbeat's URL. Removing HeartbeatName turns the heartbeat off.
type SetHeartbeat struct {
	URL string `json:"url"`
}
