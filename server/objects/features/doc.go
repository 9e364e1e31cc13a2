// Package features says which rules all servers know. During an upgrade, such a rule must not take effect earlier, because an
// older server may become the leader.
//
// The answer is stored in a ConfigMap, because a new leader cannot ask the server whose failure has made it the leader. Package
// agreedfeatures keeps it up to date.
package features
